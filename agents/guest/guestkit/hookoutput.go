package guestkit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// maxHookOutput is how many bytes are kept of one run of a hookscript.
const maxHookOutput = 64 << 10

// HookOutput is the directory through which the output of hookscripts gets from the agent that
// runs them to the task that waits for the guest. With "" it is only in the agent's log.
type HookOutput string

func (h HookOutput) file(vmid uint32) string {
	return filepath.Join(string(h), fmt.Sprintf("%d.hook.log", vmid))
}

func (h HookOutput) add(vmid uint32, text []byte) error {
	if h == "" || len(text) == 0 {
		return nil
	}
	how := os.O_APPEND
	if info, err := os.Stat(h.file(vmid)); err == nil && info.Size() > 4*maxHookOutput { // no task has taken it
		how = os.O_TRUNC
	}
	f, err := os.OpenFile(h.file(vmid), os.O_CREATE|os.O_WRONLY|how, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, strings.TrimSuffix(string(text), "\n"))
	return errors.Join(err, f.Close())
}

// Take returns the lines that a guest's hookscript has printed since the last call.
func (h HookOutput) Take(vmid uint32) []string {
	text, err := os.ReadFile(h.file(vmid))
	if err != nil || os.Remove(h.file(vmid)) != nil {
		return nil // it has printed nothing, or another task has it
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// postStartFile exists while the agent runs a guest's post-start hookscript, and after an agent that has died meanwhile.
func (h HookOutput) postStartFile(vmid uint32) string {
	return filepath.Join(string(h), fmt.Sprintf("%d.post-start", vmid))
}

// BeginPostStart notes that a guest's post-start hookscript is about to run.
func (h HookOutput) BeginPostStart(vmid uint32) error {
	return os.WriteFile(h.postStartFile(vmid), nil, 0o600)
}

// IsPostStartWanted reports whether EndPostStart has not been called since BeginPostStart.
func (h HookOutput) IsPostStartWanted(vmid uint32) bool {
	_, err := os.Stat(h.postStartFile(vmid))
	return !errors.Is(err, os.ErrNotExist)
}

// EndPostStart makes the agent kill a guest's post-start hookscript, and reports whether one was unfinished.
func (h HookOutput) EndPostStart(vmid uint32) bool { return os.Remove(h.postStartFile(vmid)) == nil }

// lastBytes keeps the end of what is written to it.
type lastBytes []byte

func (l *lastBytes) Write(p []byte) (int, error) {
	*l = append(*l, p...)
	*l = (*l)[max(0, len(*l)-maxHookOutput):]
	return len(p), nil
}

func (l *lastBytes) lastLine() string {
	text := strings.TrimSpace(string(*l))
	return text[strings.LastIndexByte(text, '\n')+1:]
}
