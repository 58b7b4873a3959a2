package main

import (
	"bufio"
	"net"
	"os"
	"strings"
	"sync"
)

var (
	log, _ = os.Create("log")
	lock   sync.Mutex
	values = map[string]string{}
)

// The compiler inlines this function.
func save() error {
	return log.Sync() // syncs
}

func handle(link net.Conn) {
	for lines := bufio.NewScanner(link); lines.Scan(); {
		words := strings.Fields(lines.Text())
		lock.Lock() // locks
		if len(words) > 1 {
			log.Write(lines.Bytes())
			if save() != nil { // saves
				return
			}
			values[words[0]] = words[1]
		}
		reply, found := values[words[0]]
		if !found {
			reply = "-"
		}
		lock.Unlock()
		link.Write([]byte(reply + "\n"))
	}
}

func main() {
	listener, _ := net.Listen("tcp", ":7000")
	for {
		link, _ := listener.Accept()
		go handle(link)
	}
}
