package schedule

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
)

func ownProcess() host.Process {
	p, _ := host.Proc.Find(os.Getpid()) // without /proc, no run is shown as running
	return p
}

// IsRunning reports whether a process runs the job now.
func (s State) IsRunning() bool {
	return s.Process.PID != 0 && host.StillRuns(s.Process, s.LastTry)
}

// Files keep each job's state and log in a file.
type Files struct {
	Store replica.Store
	Logs  string
	Also  func(line string) // gets the lines of the logs too; may be nil
}

// Load counts a run whose process has died as a failure.
func (f Files) Load(id string) (s State) {
	if f.Store.Load(id+".json", &s) != nil {
		return State{}
	}
	if now := time.Now().Unix(); s.LastTry > now+MinDelay { // the clock was set back, and the job must not wait for it
		s.LastTry, s.LastVerify, s.LastVerifyTry = 0, min(s.LastVerify, now), min(s.LastVerifyTry, now)
	}
	if s.Process.PID != 0 && !s.IsRunning() {
		s.Process, s.Failures, s.Error = host.Process{}, s.Failures+1, "the run was interrupted by the end of its process"
	}
	return s
}

// Save replaces the state of a job.
func (f Files) Save(id string, s State) error {
	s.Version = 1
	return f.Store.Save(id+".json", s)
}

// Forget deletes the state of a job.
func (f Files) Forget(id string) error { return f.Store.Remove(id + ".json") }

// IDs returns the jobs that have a state.
func (f Files) IDs() (ids []string) {
	entries, _ := os.ReadDir(string(f.Store)) // without the directory there are none
	for _, e := range entries {
		if id, ok := strings.CutSuffix(e.Name(), ".json"); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

// OpenLog lets a run go on even if its log cannot be written.
func (f Files) OpenLog(id string) (Say, func()) {
	_ = os.MkdirAll(f.Logs, 0o755)
	file, _ := os.OpenFile(filepath.Join(f.Logs, id), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	var mu sync.Mutex
	return func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		for text := range strings.Lines(fmt.Sprintf(format, args...)) {
			line := fmt.Sprintf("%s %s: %s", host.Now().Format(time.DateTime), id, strings.TrimSuffix(text, "\n"))
			if fmt.Fprintln(file, line); f.Also != nil {
				f.Also(line)
			}
		}
	}, func() { file.Close() }
}
