//go:build ignore

// A client of one etcd member for the workloads register and plain-register. It uses etcd's HTTP gateway.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
)

type object = map[string]any

type keyValues struct{ Kvs []struct{ Value []byte } }

type reply struct {
	keyValues
	Message   string
	Succeeded bool
	Responses []struct {
		Range keyValues `json:"response_range"`
	}
}

func (found keyValues) value() any {
	if len(found.Kvs) == 0 {
		return nil
	}
	return string(found.Kvs[0].Value)
}

func post(method string, body object) (r reply, err error) {
	text, _ := json.Marshal(body)
	response, err := http.Post("http://"+os.Args[1]+":2379/v3/kv/"+method, "application/json", bytes.NewReader(text))
	if err != nil {
		return r, err
	}
	defer response.Body.Close()
	if err = json.NewDecoder(response.Body).Decode(&r); err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(r.Message)
	}
	return r, err
}

func perform(f string, args []*string) (any, error) {
	key := []byte(*args[0])
	if f == "read" {
		r, err := post("range", object{"key": key})
		return r.value(), err
	}
	put := object{"key": key, "value": []byte(*args[len(args)-1])}
	if f == "write" {
		_, err := post("put", put)
		return nil, err
	}
	compare := object{"key": key, "target": "VERSION", "version": 0}
	if args[1] != nil {
		compare = object{"key": key, "target": "VALUE", "value": []byte(*args[1])}
	}
	r, err := post("txn", object{
		"compare": []object{compare},
		"success": []object{{"request_put": put}},
		"failure": []object{{"request_range": object{"key": key}}},
	})
	if err != nil || r.Succeeded {
		return true, err
	}
	return []any{false, r.Responses[0].Range.value()}, nil
}

func main() {
	requests, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var request struct {
			F    string
			Args []*string
		}
		if requests.Decode(&request) != nil {
			return
		}
		var network *net.OpError
		if value, err := perform(request.F, request.Args); err == nil {
			answers.Encode(object{"type": "ok", "value": value})
		} else if errors.As(err, &network) && network.Op == "dial" { // nothing was sent
			answers.Encode(object{"type": "fail", "reached": false, "error": err.Error()})
		} else {
			answers.Encode(object{"type": "info", "error": err.Error()})
		}
	}
}
