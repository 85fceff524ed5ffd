// Command pverados keeps a connection to Ceph's monitors and runs the commands that package client
// writes to its standard input. It ends when that is closed.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"

	"etcpve/agents/ceph/client"
)

func main() {
	if len(os.Args) != 4 {
		exit(2, "pverados is an internal program of the agents: use pveceph or ceph instead")
	}
	if err := loadLibrary(); err != nil {
		exit(client.ExitNoLibrary, err)
	}
	// A command on a handle that failed to connect never returns, so there is no second attempt.
	cluster, err := connect(os.Args[1], os.Args[2], os.Args[3])
	if errors.Is(err, client.ErrKeyRefused) {
		exit(client.ExitKeyRefused, err)
	} else if err != nil {
		exit(client.ExitNoConnection, err)
	}
	var writing sync.Mutex
	responses := json.NewEncoder(os.Stdout)
	for requests := json.NewDecoder(os.Stdin); ; {
		var request client.Request
		if requests.Decode(&request) != nil {
			return
		}
		go func() {
			response := cluster.run(request)
			writing.Lock()
			defer writing.Unlock()
			if err := responses.Encode(response); err != nil {
				exit(1, err)
			}
		}()
	}
}

func exit(status int, reason any) {
	fmt.Fprintln(os.Stderr, reason)
	os.Exit(status)
}
