package client

// A Request is one line of JSON on the standard input of pverados.
type Request struct {
	ID      uint64
	Command string // the command in Ceph's own JSON
	Input   []byte `json:",omitempty"`
}

// A Response is one line of JSON on the standard output of pverados. Responses come in any order.
type Response struct {
	ID      uint64
	Errno   int    `json:",omitempty"`
	Message string `json:",omitempty"`
	Output  []byte `json:",omitempty"`
}

// Exit statuses of pverados. It writes the reason to standard error.
const (
	ExitNoConnection = 3
	ExitNoLibrary    = 4
	ExitKeyRefused   = 5
)
