package report

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
)

// processKey names the process that keeps a document with PerNode up to date, as its ID, its start
// time and its PID namespace.
const processKey = "process"

// OwnProcess returns the line that names the calling process.
var OwnProcess = sync.OnceValue(func() Line {
	start, _ := startOf("self") // without /proc there is no namespace either, and the line is ignored
	return Line{processKey, fmt.Sprint(os.Getpid(), " ", start, " ", ownNamespace())}
})

func ownNamespace() string {
	name, _ := os.Readlink("/proc/self/ns/pid")
	return name
}

// startOf returns the start time of a process, and "" if it has ended.
func startOf(pid string) (string, error) {
	stat, err := os.ReadFile("/proc/" + pid + "/stat")
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	const state, start = 0, 19 // among the fields after the name; see proc_pid_stat(5)
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= start || fields[state] == "Z" {
		return "", err
	}
	return fields[start], nil
}

// IsAbandoned reports whether a document of this node names a process that has ended.
func IsAbandoned(document []byte) bool {
	if !bytes.Contains(document, []byte("\n"+processKey+": ")) {
		return false
	}
	fields := strings.Fields(parse(document).value(processKey))
	if len(fields) != 3 || fields[2] != ownNamespace() {
		return false
	}
	start, err := startOf(fields[0])
	return err == nil && start != fields[1]
}

// Stopped is the document of a node whose agent no longer runs.
func Stopped() []byte {
	return lines{{"state", string(Unknown)}, PerNode, {"reason", "its agent is stopped"}}.text()
}
