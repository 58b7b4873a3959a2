// Ways to die of a nil pointer, or to recover and then stop on purpose. The argument chooses one.
package main

// static int follow(volatile int *pointer) { return *pointer; }
import "C"
import "os"

var pointer *int

func survive() {
	defer func() { recover() }()
	*pointer = 1
}

func main() {
	switch os.Args[1] {
	case "nil":
		*pointer = 1
	case "cgo":
		C.follow(nil)
	case "recovers":
		survive()
		os.Exit(2)
	case "recovers-and-panics":
		survive()
		panic("the disk has failed")
	}
}
