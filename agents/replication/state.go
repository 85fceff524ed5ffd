package replication

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"etcpve/agents/guest/replica"
	"etcpve/agents/kit/host"
)

// The directories of a node for the state and the logs of replication.
const (
	DefaultDir  = "/var/lib/pve-manager/replication"
	DefaultLogs = "/var/log/pve/replicate"
)

func ownProcess() host.Process {
	p, _ := host.Proc.Find(os.Getpid()) // without /proc, no run is shown as running
	return p
}

// IsRunning reports whether a process runs the job now.
func (s State) IsRunning() bool { return s.Process.PID != 0 && host.Proc.Alive(s.Process) }

// stateFiles keep each job's state and log in a file.
type stateFiles struct {
	store replica.Store
	logs  string
	also  func(line string) // gets the lines of the logs too; may be nil
}

// Load counts a run whose process has died as a failure.
func (f stateFiles) Load(id string) (s State) {
	if f.store.Load(id+".json", &s) != nil {
		return State{}
	}
	if s.Process.PID != 0 && !s.IsRunning() {
		s.Process, s.Failures, s.Error = host.Process{}, s.Failures+1, "the run was interrupted by the end of its process"
	}
	return s
}

func (f stateFiles) Save(id string, s State) error {
	s.Version = 1
	return f.store.Save(id+".json", s)
}

func (f stateFiles) Forget(id string) error { return f.store.Remove(id + ".json") }

// IDs returns the jobs that have a state.
func (f stateFiles) IDs() (ids []string) {
	entries, _ := os.ReadDir(string(f.store)) // without the directory there are none
	for _, e := range entries {
		if id, ok := strings.CutSuffix(e.Name(), ".json"); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

// OpenLog lets a run go on even if its log cannot be written.
func (f stateFiles) OpenLog(id string) (Say, func()) {
	_ = os.MkdirAll(f.logs, 0o755)
	file, _ := os.OpenFile(filepath.Join(f.logs, id), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	var mu sync.Mutex
	return func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		for text := range strings.Lines(fmt.Sprintf(format, args...)) {
			line := fmt.Sprintf("%s %s: %s", host.Now().Format(time.DateTime), id, strings.TrimSuffix(text, "\n"))
			if fmt.Fprintln(file, line); f.also != nil {
				f.also(line)
			}
		}
	}, func() { file.Close() }
}

// Log returns the lines of a job's last run.
func (n Node) Log(id string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(n.Logs, id))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 {
		return nil, nil
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n"), err
}
