package report

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
)

// processKey names the process that keeps a document up to date, as its ID, its start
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
	_, afterName, _ := bytes.CutLast(stat, []byte(")"))
	fields := strings.Fields(string(afterName))
	if len(fields) <= start || fields[state] == "Z" {
		return "", err
	}
	return fields[start], nil
}

// Processes remembers which of the processes that documents name have ended, for one pass over all documents.
type Processes map[string]bool

// IsAbandoned reports whether a document of this node names a process that has ended.
func (ended Processes) IsAbandoned(document []byte) bool {
	_, rest, found := bytes.Cut(document, []byte("\n"+processKey+": "))
	if !found {
		return false
	}
	process, _, _ := bytes.Cut(rest, []byte("\n"))
	result, known := ended[string(process)]
	if !known {
		result = hasEnded(string(process))
		ended[string(process)] = result
	}
	return result
}

func hasEnded(process string) bool {
	fields := strings.Fields(process)
	if len(fields) != 3 || fields[2] != ownNamespace() {
		return false
	}
	start, err := startOf(fields[0])
	return err == nil && start != fields[1]
}

// Stopped returns what becomes of a document when its agent no longer runs. One that is not per
// node keeps its lines, as the last that is known of a guest, and a failure stays one.
func Stopped(document []byte) []byte {
	reason := Line{"reason", "its agent is stopped"}
	if IsPerNode(document) {
		return lines{{"state", string(Unknown)}, PerNode, reason}.text()
	}
	all, state := parse(document), Unknown
	if all.state() == Failed {
		state = Failed
	}
	all = slices.DeleteFunc(all, func(l Line) bool { return l.Key == "state" || l.Key == processKey })
	return slices.Concat(lines{{"state", string(state)}}, all, lines{reason}).text()
}
