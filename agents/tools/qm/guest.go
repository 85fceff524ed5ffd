package qm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/cli"
)

// agent begins a conversation with the agent in a guest.
func (p Node) agent(ctx context.Context, c *cli.Call) (*agentchannel.Channel, error) {
	v, err := p.load(vmidOf(c))
	if err != nil {
		return nil, err
	}
	if !p.view().Observe(ctx, v.VMID).Runs() {
		return nil, fmt.Errorf("VM %d is not running", v.VMID)
	}
	if !agentchannel.Enabled(v.Main.Get("agent")) {
		return nil, wording("No QEMU guest agent configured")
	}
	return agentchannel.Dial(ctx, cmdline.RunFile(p.RunDir, v.VMID, "qga"))
}

// show prints an answer: text as it is, anything else as JSON, nothing for
// nothing.
func show(out io.Writer, answer any) error {
	switch a := answer.(type) {
	case nil:
		return nil
	case string:
		if strings.TrimSpace(a) != "" {
			fmt.Fprintln(out, strings.TrimRight(a, "\n"))
		}
		return nil
	case map[string]any:
		if len(a) == 0 {
			return nil
		}
	case float64, bool:
		fmt.Fprintln(out, a)
		return nil
	}
	var b strings.Builder
	printJSON(&b, answer, "")
	fmt.Fprintln(out, b.String())
	return nil
}

// Limits of guest exec.
const (
	execTimeout = 30 * time.Second
	execPoll    = 200 * time.Millisecond
	maxStdin    = 1 << 20
)

func (p Node) agentExec(ctx context.Context, c *cli.Call) error {
	if len(c.Rest) == 0 {
		return errors.New("no command given")
	}
	var input []byte
	if c.Bool("pass-stdin") && c.In != nil {
		var err error
		if input, err = io.ReadAll(io.LimitReader(c.In, maxStdin+1)); err != nil {
			return err
		}
		if len(input) > maxStdin {
			return errors.New("standard input exceeds 1 MiB")
		}
	}
	a, err := p.agent(ctx, c)
	if err != nil {
		return err
	}
	defer a.Close()
	pid, err := a.Exec(ctx, c.Rest, input)
	if err != nil {
		return err
	}
	if c.Has("synchronous") && !c.Bool("synchronous") {
		return show(c.Out, map[string]any{"pid": pid})
	}
	return p.awaitProgram(ctx, c, a, pid)
}

func (p Node) awaitProgram(ctx context.Context, c *cli.Call, a *agentchannel.Channel, pid int64) error {
	limit := timeout(c, execTimeout)
	for began := time.Now(); ; {
		r, err := a.ExecStatus(ctx, pid)
		if err != nil {
			return err
		}
		if r["exited"] == 1 {
			return show(c.Out, map[string]any(r))
		}
		if limit > 0 && time.Since(began) > limit {
			fmt.Fprintf(c.Err, "timeout reached, returning pid\n")
			return show(c.Out, map[string]any{"pid": pid})
		}
		if err := wait.Sleep(ctx, execPoll); err != nil {
			return err
		}
	}
}

// askPassword reads a line; at a terminal without showing it, and twice.
func askPassword(c *cli.Call) (string, error) {
	if c.In == nil {
		return "", errors.New("no password given")
	}
	f, ok := c.In.(*os.File)
	if !ok || !isTerminal(f) {
		return readLine(c.In)
	}
	defer hideInput(f)()
	var words [2]string
	for i, question := range []string{"Enter new password: ", "Retype new password: "} {
		fmt.Fprint(c.Err, question)
		word, err := readLine(f)
		if fmt.Fprintln(c.Err); err != nil {
			return "", err
		}
		words[i] = word
	}
	if words[0] != words[1] {
		return "", errors.New("passwords do not match")
	}
	return words[0], nil
}

// printJSON writes JSON as the tools of Proxmox VE do: keys in order, three
// blanks deeper each, a blank before the colon.
func printJSON(b *strings.Builder, value any, indent string) {
	const step = "   "
	switch v := value.(type) {
	case map[string]any:
		printItems(b, "{", "}", indent, sortedKeys(v), func(key string) {
			name, _ := json.Marshal(key) // a string
			b.WriteString(string(name) + " : ")
			printJSON(b, v[key], indent+step)
		})
	case []any:
		printItems(b, "[", "]", indent, numbers(len(v)), func(i int) { printJSON(b, v[i], indent+step) })
	default:
		text, err := json.Marshal(v)
		if err != nil {
			text = []byte("null")
		}
		b.Write(text)
	}
}
