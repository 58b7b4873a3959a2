//go:build ignore

// A client of one node, for the harness to start. As written, it talks to the example store; put your own client library
// into connect and perform.
//
// Each line of standard input is a request, such as {"f": "write", "args": ["k", "v1"]}. Each gets one line on standard
// output, whose type is "ok" (it happened), "fail" (it certainly did not) or "info" (unknown). Log to standard error.
package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"time"
)

type request struct {
	F    string `json:"f"`
	Args []any  `json:"args"`
}

type answer struct {
	Type    string `json:"type"`
	Value   any    `json:"value"`
	Error   string `json:"error,omitempty"`
	Reached bool   `json:"reached"` // for "fail": set it if the node has answered, as with "not the leader"
}

type client struct {
	address    string
	connection net.Conn
	replies    *json.Decoder
}

func (c *client) connect() (err error) {
	if c.connection == nil {
		if c.connection, err = net.DialTimeout("tcp", net.JoinHostPort(c.address, "7000"), time.Second); err == nil {
			c.replies = json.NewDecoder(c.connection)
		}
	}
	return err
}

// perform must not retry: an operation that runs twice looks like a bug in the server.
func (c *client) perform(r request) answer {
	if r.F != "read" && r.F != "write" {
		return answer{Type: "fail", Error: "unknown operation " + r.F}
	}
	if err := c.connect(); err != nil {
		return answer{Type: "fail", Error: err.Error()} // nothing was sent
	}
	var reply any
	err := json.NewEncoder(c.connection).Encode(append([]any{r.F}, r.Args...))
	if err == nil {
		err = c.replies.Decode(&reply)
	}
	if err != nil {
		return answer{Type: "info", Error: err.Error()} // the harness then starts a new process
	}
	if failure, isObject := reply.(map[string]any); isObject {
		return answer{Type: "info", Error: fmt.Sprint(failure["error"])}
	}
	return answer{Type: "ok", Value: reply}
}

func main() {
	c := client{address: os.Args[1]}
	requests, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r request
		if requests.Decode(&r) != nil || answers.Encode(c.perform(r)) != nil {
			return
		}
	}
}
