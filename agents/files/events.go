package files

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"etcpve/agents/files/actions"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/upid"
)

const (
	// alive is how often a stream without news says that it is there: others in between end
	// connections that are silent.
	alive = 20 * time.Second

	// lasting is how long a stream goes on by what its caller showed at its beginning. Who
	// still listens comes again, and misses nothing.
	lasting = time.Hour
)

// An event is a line of the file system's stream, as far as it matters here.
type event struct {
	Index, Until uint64
	Kind         string
	Path, From   string
	Gap          bool
}

// events streams what is committed and the caller may see. Who names the last event they
// know gets what came since.
func (d domain) events(w http.ResponseWriter, r *http.Request, c *method.Call) error {
	after := r.Header.Get("Last-Event-ID") // that of a reader that comes again
	if after == "" {
		after = c.Values["after"]
	}
	name := ".events"
	if after != "" {
		if _, err := strconv.ParseUint(after, 10, 64); err != nil {
			return method.BadParameter(map[string]string{"after": "expected an event number"})
		}
		name += "." + after
	}
	// The stream begins where it is opened, which must be before the caller is answered.
	source, err := os.Open(d.Tree.Path(name))
	if err != nil {
		return err
	}
	defer source.Close()
	ctx, cancel := context.WithTimeout(r.Context(), lasting)
	defer cancel()
	// Nobody can take back a read that waits, but end a process that does.
	cmd := exec.CommandContext(ctx, "cat")
	cmd.Stdin = source
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	lines := make(chan []byte)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			select {
			case lines <- slices.Clone(s.Bytes()):
			case <-ctx.Done():
				return
			}
		}
	}()
	d.stream(ctx, w, lines, &reader{domain: d, call: c, replays: after != "", horizon: d.horizonOf(c)})
	cancel()
	for range lines { // until nobody reads the process any more, which may be waited for then
	}
	_ = cmd.Wait() // it was ended, not asked to
	return nil
}

// stream sends events until there are no more, or nobody listens.
func (d domain) stream(ctx context.Context, w http.ResponseWriter, lines <-chan []byte, to *reader) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back until its buffer is full
	c := http.NewResponseController(w)
	send := func(text string) bool {
		_, err := fmt.Fprint(w, text)
		return err == nil && c.Flush() == nil
	}
	quiet := time.NewTicker(alive)
	defer quiet.Stop()
	for ok := send(": begin\n\n"); ok; {
		select {
		case line, more := <-lines:
			if !more {
				return
			}
			text, goesOn := to.take(line)
			ok = send(text) && goesOn
		case <-quiet.C:
			ok = send(": \n\n")
		case <-ctx.Done():
			return
		}
	}
}

// A reader is somebody who follows events, with the rights that they have by now.
type reader struct {
	domain
	call    *method.Call
	replays bool // the stream starts in the past
	horizon horizon
}

// take is a line as it is sent, and whether the reader may stay. Of what is not for the
// reader only the number is told, from which to go on.
func (r *reader) take(line []byte) (text string, stays bool) {
	var e event
	if json.Unmarshal(line, &e) != nil {
		return "", true
	}
	if e.Path == "user.cfg" {
		rights, err := r.Rights(r.call.Caller)
		if err != nil {
			return "", false
		}
		r.call.Rights = rights
	}
	if text = fmt.Sprintf("id: %d\n", max(e.Index, e.Until)); r.sees(e) {
		text += fmt.Sprintf("data: %s\n", line)
	}
	return text + "\n", true
}

// sees reports whether an event is for the reader. Who may see the cluster is told of all
// that is not secret, and everybody of their own tasks.
func (r *reader) sees(e event) bool {
	if e.Gap {
		return true
	}
	audits := r.call.Can("/", "Sys.Audit")
	for _, name := range []string{e.Path, e.From} {
		switch {
		case name == "":
		case r.call.Root():
		case secret(name):
			return false
		case r.replays && !r.horizon.showsEvent(name, e.Index):
			return false
		case audits:
		case r.owns(name):
		case r.mayKnowOf(name) != nil:
			return false
		}
	}
	return true
}

// mayKnowOf refuses a reader who may not read a file. The rights on a guest's files do not
// depend on their content, so the reader also learns that they were removed.
func (r *reader) mayKnowOf(name string) error {
	if _, ok := actions.GuestOf(name); ok {
		return r.mayRead(r.call, name, "")
	}
	return r.domain.sees(r.call, name)
}

// owns reports whether a task is the reader's.
func (r *reader) owns(name string) bool {
	u, err := upid.Parse(filepath.Base(name))
	return err == nil && u.User == r.call.Caller.String()
}
