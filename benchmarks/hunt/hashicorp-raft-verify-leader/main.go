// Calls VerifyLeader on a deposed leader, while a reply to one of its old heartbeats is still on its way.
package main

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// lateTransport can hold back the replies to heartbeats.
type lateTransport struct {
	*raft.InmemTransport
	delaying atomic.Bool
	waiting  atomic.Int32
	deliver  chan struct{}
}

func (t *lateTransport) AppendEntries(
	id raft.ServerID, peer raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse,
) error {
	if err := t.InmemTransport.AppendEntries(id, peer, request, reply); err != nil {
		return err
	}
	isHeartbeat := request.PrevLogEntry == 0 && len(request.Entries) == 0
	if isHeartbeat && t.delaying.Load() {
		t.waiting.Add(1)
		<-t.deliver
	}
	return nil
}

// server is one replica of a register.
type server struct {
	node      *raft.Raft
	transport *lateTransport
	register  atomic.Value
}

func (s *server) Apply(entry *raft.Log) any           { return s.register.Swap(string(entry.Data)) }
func (s *server) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("no snapshots") }
func (s *server) Restore(io.ReadCloser) error         { return errors.New("no snapshots") }

func startServer(name string, timeout time.Duration) *server {
	_, inMemory := raft.NewInmemTransport(raft.ServerAddress(name))
	s := &server{transport: &lateTransport{InmemTransport: inMemory, deliver: make(chan struct{})}}
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(name)
	config.LogOutput = io.Discard
	config.HeartbeatTimeout = timeout
	config.ElectionTimeout = timeout
	config.LeaderLeaseTimeout = timeout
	store := raft.NewInmemStore()
	node, err := raft.NewRaft(config, s, store, store, raft.NewInmemSnapshotStore(), s.transport)
	must(err)
	s.node = node
	return s
}

func (s *server) write(value string) bool {
	return s.node.Apply([]byte(value), time.Second).Error() == nil
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func waitUntil(condition func() bool) {
	deadline := time.Now().Add(20 * time.Second)
	for !condition() {
		if time.Now().After(deadline) {
			panic("timed out; try again on a less busy machine")
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func main() {
	// The longer timeout stands in for a pause of a, during which it cannot notice that its lease has expired.
	a := startServer("a", 4*time.Second)
	b := startServer("b", 500*time.Millisecond)
	c := startServer("c", 500*time.Millisecond)
	servers := []*server{a, b, c}
	for _, from := range servers {
		for _, to := range servers {
			from.transport.Connect(to.transport.LocalAddr(), to.transport.InmemTransport)
		}
	}
	must(a.node.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}).Error())
	waitUntil(func() bool { return a.write("old") })
	must(a.node.AddVoter("b", "b", 0, 0).Error())
	must(a.node.AddVoter("c", "c", 0, 0).Error())

	a.transport.delaying.Store(true)
	waitUntil(func() bool { return a.transport.waiting.Load() == 2 })
	a.transport.DisconnectAll()
	b.transport.Disconnect("a")
	c.transport.Disconnect("a")
	waitUntil(func() bool { return b.write("new") || c.write("new") })
	fmt.Println(`another leader has committed "new"`)

	verification := a.node.VerifyLeader()
	time.Sleep(100 * time.Millisecond)
	close(a.transport.deliver)
	fmt.Printf("VerifyLeader returns %v on the old leader, which reads %q\n", verification.Error(), a.register.Load())
}
