// A small replicated key-value server: primary_backup OWN_ADDRESS PRIMARY BACKUP...
//
// The primary syncs each write, and then waits for one backup to sync it. Backups forward their clients' requests.
package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

type connection struct {
	address string
	socket  net.Conn
	lines   *bufio.Reader
}

// ask returns "ERROR" if the outcome is unknown.
func (c *connection) ask(request string) (reply string) {
	var err error
	if c.socket == nil {
		if c.socket, err = net.DialTimeout("tcp", c.address+":7000", 500*time.Millisecond); err != nil {
			return "ERROR"
		}
		c.lines = bufio.NewReader(c.socket)
	}
	c.socket.SetDeadline(time.Now().Add(time.Second))
	fmt.Fprintln(c.socket, request)
	if reply, err = c.lines.ReadString('\n'); err != nil {
		c.socket.Close()
		c.socket = nil
		return "ERROR"
	}
	return strings.TrimSpace(reply)
}

type entry struct {
	line  string
	acked chan bool
}

var (
	lock    sync.Mutex
	values  = map[string]string{}
	journal *os.File
	backups []chan entry
	primary = os.Args[1] == os.Args[2]
)

func replicate(address string, entries chan entry) {
	backup, heartbeats := connection{address: address}, time.Tick(100*time.Millisecond)
	for {
		select {
		case one := <-entries:
			if backup.ask(one.line) == "OK" {
				one.acked <- true
			}
		case <-heartbeats:
			backup.ask("STATUS")
		}
	}
}

func store(key, value string) {
	lock.Lock()
	defer lock.Unlock()
	if _, err := fmt.Fprintln(journal, key, value); err != nil || journal.Sync() != nil {
		os.Exit(1)
	}
	values[key] = value
}

func answer(words []string, forward *connection) string {
	switch {
	case words[0] == "STATUS":
		return fmt.Sprint(primary)
	case words[0] == "APPEND":
		store(words[1], words[2])
		return "OK"
	case !primary:
		return forward.ask(strings.Join(words, " "))
	case words[0] == "READ":
		lock.Lock()
		defer lock.Unlock()
		return "OK " + values[words[1]]
	}
	store(words[1], words[2])
	one := entry{"APPEND " + words[1] + " " + words[2], make(chan bool, len(backups))}
	for _, backup := range backups {
		select {
		case backup <- one:
		default:
		}
	}
	select {
	case <-one.acked:
		return "OK"
	case <-time.After(time.Second):
		return "ERROR"
	}
}

func main() {
	journal, _ = os.OpenFile("journal", os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	folder, _ := os.Open(".")
	folder.Sync()
	for lines := bufio.NewScanner(journal); lines.Scan(); {
		key, value, _ := strings.Cut(lines.Text(), " ")
		values[key] = value
	}
	journal.Sync()
	for _, address := range os.Args[3:] {
		if primary {
			backups = append(backups, make(chan entry, 16))
			go replicate(address, backups[len(backups)-1])
		}
	}
	listener, _ := net.Listen("tcp", ":7000")
	for {
		socket, _ := listener.Accept()
		go func() {
			defer socket.Close()
			forward := connection{address: os.Args[2]}
			for lines := bufio.NewScanner(socket); lines.Scan(); {
				fmt.Fprintln(socket, answer(strings.Fields(lines.Text()), &forward))
			}
		}()
	}
}
