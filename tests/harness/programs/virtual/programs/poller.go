// Polls a channel until a timer has fired, and then reads an idle socket. The tests refer to lines by their marks.
package main

import (
	"os"
	"syscall"
	"time"
)

func poll(done, never chan int) int {
	for rounds := 0; ; rounds++ {
		select {
		case <-done:
			return rounds
		case <-never:
			os.Exit(3) /* NEVER */
		default:
		}
	}
}

// readIdleSocket makes calls that the tracer sees only if the runtime is not patched.
func readIdleSocket(times int) {
	address := &syscall.SockaddrInet4{Port: 7001, Addr: [4]byte{127, 0, 0, 1}}
	listener, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.Bind(listener, address)
	syscall.Listen(listener, 1)
	client, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.Connect(client, address)
	syscall.SetNonblock(client, true)
	for round := 0; round < times; round++ {
		syscall.Read(client, make([]byte, 1))
	}
}

func main() {
	done := make(chan int)
	go func() {
		time.Sleep(20 * time.Millisecond)
		close(done) /* DONE */
	}()
	println(poll(done, make(chan int)))
	readIdleSocket(5000)
}
