package methods

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/websocket"
	"etcpve/agents/lxc/attach"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/record"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// copyTimeout limits the access to a file: the container can serve it by FUSE, and never answer.
const copyTimeout = time.Minute

// A guestAgent does for containers what the QEMU guest agent does for VMs. It needs no program inside.
type guestAgent struct {
	driver
	jobs *attach.Jobs
}

func (g guestAgent) methods() []method.Method {
	return []method.Method{
		guests.ExecMethod(method.Method{At: "POST" + one + "/exec", Text: "Start a program in a container.", Do: g.inside(g.exec)}),
		guests.ExecStatusMethod(method.Method{At: "GET" + one + "/exec-status", Text: "Show the exit status and output of a program that was started in a container.", Do: g.inside(g.execStatus)}),
		guests.FileReadMethod(method.Method{At: "GET" + one + "/file-read", Text: "Read a file in a container.", Do: g.inside(readFile)}),
		guests.FileWriteMethod(method.Method{At: "POST" + one + "/file-write", Text: "Write a file in a container.", Do: g.inside(writeFile)}),
		{At: "GET" + extension + "/attach", Text: "Run a program in a container over a WebSocket. 'pct exec' on another node uses this method.", For: method.Root, OnNode: true, Upgrade: g.attach},
	}
}

// inside makes a method of a function that works in a running container, for callers who may do that.
func (g guestAgent) inside(do func(context.Context, *guests.Asked, record.Record) (any, error)) func(context.Context, *method.Call) (any, error) {
	return g.About(func(ctx context.Context, a *guests.Asked) (any, error) {
		if err := a.Authorizer().Enter(a.Guest.Main); err != nil {
			return nil, err
		}
		if !a.Root() && !a.Guest.Main.Bool(layout.LXC, "agent") {
			return nil, fmt.Errorf("%s does not allow commands and file access through the API: set its option 'agent' to 1", a.Name())
		}
		switch status, runs := g.Observe(ctx, a.Node, a.Guest.VMID); {
		case !runs:
			return nil, fmt.Errorf("%s is not running", a.Name())
		case status == "paused":
			return nil, fmt.Errorf("%s is suspended: resume it first", a.Name())
		}
		// A setting that has left the file may be in effect until the next start.
		r, _ := g.process(a.Node, a.Guest.VMID)
		if err := a.Authorizer().Enter(r.Section()); err != nil {
			return nil, fmt.Errorf("%s has to be restarted: %w", a.Name(), err)
		}
		return do(ctx, a, r)
	})
}

// container finds a running container by the order of its start.
func (g guestAgent) container(vmid uint32) (attach.Container, error) {
	order, err := hold.Read(record.Dir(g.run).File(vmid, hold.Orders))
	return attach.Container{Path: order.Path, Name: order.Name}, err
}

func (g guestAgent) exec(ctx context.Context, a *guests.Asked, r record.Record) (any, error) {
	if a.Shell() { // a tool would exit before the program does
		return nil, method.ErrElsewhere
	}
	argv, err := a.Command()
	if err != nil {
		return nil, err
	}
	if strings.ContainsRune(strings.Join(argv, ""), 0) {
		return nil, method.BadParameter(map[string]string{"command": "an argument contains a NUL character"})
	}
	c, err := g.container(a.Guest.VMID)
	if err != nil {
		return nil, err
	}
	pid, err := g.jobs.Start(ctx, c, r.Init, argv, []byte(a.Values["input-data"]))
	return method.Record{"pid": pid}, err
}

func (g guestAgent) execStatus(_ context.Context, a *guests.Asked, r record.Record) (any, error) {
	if a.Shell() { // the API's process has the results
		return nil, method.ErrElsewhere
	}
	pid, _ := strconv.Atoi(a.Values["pid"]) // no program has one that is out of range
	result, err := g.jobs.Take(r.Init, pid)
	switch {
	case err != nil:
		return nil, err
	case result == nil:
		return method.Record{"exited": 0}, nil
	case result.Err != nil:
		return nil, result.Err
	}
	answer := method.Record{"exited": 1, "exitcode": result.ExitCode}
	for name, output := range map[string]attach.Output{"out": result.Stdout, "err": result.Stderr} {
		answer.Put(name+"-data", string(output.Data))
		if output.IsTruncated {
			answer[name+"-truncated"] = 1
		}
	}
	return answer, nil
}

// copyFile reads or writes a file with the rights of the container's root.
func copyFile(ctx context.Context, r record.Record, what hold.FileCopy, content []byte) ([]byte, error) {
	if strings.ContainsRune(what.Path, 0) {
		return nil, method.BadParameter(map[string]string{"file": "the path contains a NUL character"})
	}
	maps, err := guest.IDMaps(r.Section())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	var read bytes.Buffer
	err = hold.Relay{FileCopy: what, First: r.Init, Maps: maps}.Run(ctx, hold.Program(), content, &read)
	return read.Bytes(), err
}

func readFile(ctx context.Context, a *guests.Asked, r record.Record) (any, error) {
	offset, count := a.FileRange()
	content, err := copyFile(ctx, r, hold.FileCopy{Path: a.Values["file"], Offset: offset, Limit: int64(count) + 1}, nil)
	if err != nil {
		return nil, err
	}
	return a.FileContent(content[:min(len(content), count)], len(content) > count), nil
}

func writeFile(ctx context.Context, a *guests.Asked, r record.Record) (_ any, err error) {
	content := []byte(a.Values["content"])
	if a.Values["encode"] == "0" {
		if content, err = base64.StdEncoding.DecodeString(a.Values["content"]); err != nil {
			return nil, method.BadParameter(map[string]string{"content": "with encode=0, the content must be base64-encoded"})
		}
	}
	_, err = copyFile(ctx, r, hold.FileCopy{Path: a.Values["file"], Write: true, Size: int64(len(content)), Umask: host.Usual}, content)
	return nil, err
}

// attach serves a pct exec of another node.
func (g guestAgent) attach(w http.ResponseWriter, r *http.Request, c *method.Call) error {
	_, err := g.inside(func(ctx context.Context, a *guests.Asked, _ record.Record) (any, error) {
		container, err := g.container(a.Guest.VMID)
		if err != nil {
			return nil, err
		}
		conn, err := websocket.Accept(ctx, w, r)
		if err == nil {
			err = attach.Serve(ctx, tunnel.Over(conn, ""), container)
		}
		if err != nil { // the request has had its answer
			g.Log.Info("pct exec from another node has failed", "vmid", a.Guest.VMID, "err", err)
		}
		return nil, nil
	})(r.Context(), c)
	return err
}
