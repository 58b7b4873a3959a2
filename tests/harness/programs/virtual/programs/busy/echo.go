// A UDP echo server that never sleeps. The argument names its loop.
package main

import (
	"log"
	"net"
	"os"
	"runtime"
)

func readClosedConnection() {
	listener, _ := net.Listen("tcp", "127.0.0.1:7001")
	connection, _ := net.Dial("tcp", "127.0.0.1:7001")
	accepted, _ := listener.Accept()
	accepted.Close()
	for {
		_, err := connection.Read(make([]byte, 1))
		log.Print(err)
	}
}

func main() {
	socket, _ := net.ListenPacket("udp4", ":7000")
	senders := make(chan net.Addr, 9)
	go func() {
		for {
			_, sender, _ := socket.ReadFrom(make([]byte, 99))
			senders <- sender
		}
	}()
	if os.Args[1] == "eof" {
		go readClosedConnection()
		for sender := range senders {
			socket.WriteTo([]byte("!"), sender)
		}
	}
	for {
		select {
		case sender := <-senders:
			socket.WriteTo([]byte("!"), sender)
		default:
			if os.Args[1] == "gosched" {
				runtime.Gosched()
			}
		}
	}
}
