package methods

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/guest/job"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/schema"
)

// Privileges for what the agent in a guest is asked.
const (
	anything = "VM.GuestAgent.Unrestricted"
	audit    = "VM.GuestAgent.Audit"
	freezing = "VM.GuestAgent.FileSystemMgmt"
	power    = "VM.PowerMgmt"
)

// plain are the commands of the agent without parameters, by verb and privilege.
var plain = []struct {
	verb, names, text string
	privileges        []string
}{
	{"GET", "get-cpustats get-disks get-diskstats get-fsinfo get-host-name get-load get-memory-block-info get-memory-blocks get-osinfo get-time get-timezone get-users get-vcpus info network-get-interfaces",
		"Query information from the QEMU guest agent.", []string{audit, anything}},
	{"POST", "ping", "Check whether the QEMU guest agent responds.", []string{audit, anything}},
	{"POST", "fsfreeze-status", "Show whether the guest's file systems are frozen.", []string{audit, freezing, anything}},
	{"POST", "fsfreeze-freeze fsfreeze-thaw fstrim", "Freeze, thaw or trim the guest's file systems through the QEMU guest agent.", []string{freezing, anything}},
	{"POST", "shutdown suspend-disk suspend-hybrid suspend-ram", "Shut down or suspend the guest through the QEMU guest agent.", []string{power, anything}},
}

// commands are all of them.
func commands() (names []string) {
	for _, group := range plain {
		names = append(names, strings.Fields(group.names)...)
	}
	slices.Sort(names)
	return names
}

// maxRead is how much of a file is read at most, in bytes.
const maxRead = 16 << 20

// agents are the methods that ask the agent in a guest. Only the VM's node can.
func (d domain) agents() []method.Method {
	const below = one + "/agent"
	text := func(says string) *schema.Property { return schema.Text().Must().Help(says) }
	one := func(privileges ...string) []method.Need { return method.OneOn("/vms/{vmid}", privileges...) }
	all := []method.Method{
		{At: "POST" + below, Tool: "qm guest cmd <vmid> <command>", Text: "Run a QEMU guest agent command and show its result.", Needs: one(anything),
			Do: d.agent(func(ctx context.Context, a *guests.Asked, c *agentchannel.Channel) (any, error) {
				return result(ctx, c, a.Values["command"])
			}),
			Keys: schema.Keys{"command": schema.Choice(commands()...).Must().Help("The guest agent command to run.")}},
		{At: "POST" + below + "/exec", Text: "Run a program in the guest through the QEMU guest agent.", Needs: method.On("/vms/{vmid}", anything), Do: d.agent(run), Keys: schema.Keys{
			"command":    {Type: "array", Items: schema.Text(), Description: "The program and its arguments. Repeat the parameter for each of them."},
			"input-data": schema.Text().Long(64 << 10).Help("Data to pass to the program's standard input."),
		}},
		{At: "GET" + below + "/exec-status", Tool: "qm guest exec-status <vmid> <pid>", Text: "Show the exit status and output of a program that was started through the guest agent.", Needs: method.On("/vms/{vmid}", anything),
			Do: d.agent(outcome), Keys: schema.Keys{"pid": schema.Integer().Must().Help("The process ID that guest exec returned.")}},
		{At: "POST" + below + "/set-user-password", Tool: "qm guest passwd <vmid> <username>", Text: "Set the password of a user in the guest.", Needs: method.On("/vms/{vmid}", anything),
			Do: d.agent(setPassword), Keys: schema.Keys{
				"username": text("Name of the user in the guest."),
				"password": text("The new password. If it is omitted on the command line, the first line of standard input is used.").Short(5).Long(1024),
				"crypted":  schema.Bool().Else(0).Help("The password is already hashed."),
			}},
		{At: "GET" + below + "/file-read", Text: "Read a file in the guest through the QEMU guest agent.", Needs: one("VM.GuestAgent.FileRead", anything), Do: d.agent(readFile), Keys: schema.Keys{
			"file":   text("Path of the file in the guest."),
			"count":  schema.Integer().Min(1).Max(maxRead).Else(maxRead).Help("Maximum number of bytes to read."),
			"offset": schema.Integer().Min(0).Else(0).Help("Byte offset at which to start reading."),
			"decode": schema.Bool().Else(1).Help("Return the content as is; with 0, it is returned base64-encoded."),
		}},
		{At: "POST" + below + "/file-write", Text: "Write a file in the guest through the QEMU guest agent.", Needs: one("VM.GuestAgent.FileWrite", anything), Do: d.agent(writeFile), Keys: schema.Keys{
			"file":    text("Path of the file in the guest."),
			"content": text("The complete new content of the file.").Long(60 << 10),
			"encode":  schema.Bool().Else(1).Help("Encode the content as base64 for the guest agent. Set it to 0 if the content is already base64-encoded."),
		}},
	}
	for _, group := range plain {
		for name := range strings.FieldsSeq(group.names) {
			all = append(all, method.Method{At: group.verb + below + "/" + name, Text: group.text, Needs: one(group.privileges...),
				Do: d.agent(func(ctx context.Context, _ *guests.Asked, c *agentchannel.Channel) (any, error) {
					return result(ctx, c, name)
				})})
		}
	}
	for i := range all {
		all[i].OnNode = true
	}
	return append(all, method.Method{At: "GET" + below, Text: "List the QEMU guest agent commands.", Below: "name"})
}

// agent makes a conversation with the agent in a guest a function of a method.
func (d domain) agent(talk func(context.Context, *guests.Asked, *agentchannel.Channel) (any, error)) func(context.Context, *method.Call) (any, error) {
	return d.About(func(ctx context.Context, a *guests.Asked) (any, error) {
		switch {
		case !agentchannel.Enabled(a.Guest.Main.Get("agent")):
			return nil, job.Wording("No QEMU guest agent configured")
		case !a.Runs(ctx):
			return nil, fmt.Errorf("VM %d is not running", a.Guest.VMID)
		}
		c, err := agentchannel.Dial(ctx, cmdline.RunFile(d.run, a.Guest.VMID, "qga"))
		if err != nil {
			return nil, err
		}
		defer c.Close()
		return talk(ctx, a, c)
	})
}

// result is the agent's answer to a command without parameters.
func result(ctx context.Context, c *agentchannel.Channel, command string) (any, error) {
	var answer any
	err := c.Run(ctx, "guest-"+command, nil, &answer)
	return method.Record{"result": answer}, err
}

// run starts a program in the guest. Its name and arguments are a list.
func run(ctx context.Context, a *guests.Asked, c *agentchannel.Channel) (any, error) {
	var input []byte
	if text, ok := a.Values["input-data"]; ok {
		input = []byte(text)
	}
	argv := a.Parts("command")
	if len(argv) == 0 || argv[0] == "" {
		return nil, method.BadParameter(map[string]string{"command": "no program given"})
	}
	pid, err := c.Exec(ctx, argv, input)
	return method.Record{"pid": pid}, err
}

func outcome(ctx context.Context, a *guests.Asked, c *agentchannel.Channel) (any, error) {
	pid, err := strconv.ParseInt(a.Values["pid"], 10, 64)
	if err != nil {
		return nil, err
	}
	return c.ExecStatus(ctx, pid)
}

func setPassword(ctx context.Context, a *guests.Asked, c *agentchannel.Channel) (any, error) {
	err := c.Password(ctx, a.Values["username"], a.Values["password"], a.Values["crypted"] == "1")
	return method.Record{"result": map[string]any{}}, err
}

// open opens a file in the guest, and returns what closes it.
func open(ctx context.Context, c *agentchannel.Channel, name, mode string) (handle int64, closing func() error, err error) {
	err = c.Run(ctx, "guest-file-open", map[string]any{"path": name, "mode": mode}, &handle)
	return handle, func() error { return c.Run(ctx, "guest-file-close", map[string]any{"handle": handle}, nil) }, err
}

// chunk is how much is read at once, in bytes.
const chunk = 1 << 20

func readFile(ctx context.Context, a *guests.Asked, c *agentchannel.Channel) (answer any, err error) {
	handle, closing, err := open(ctx, c, a.Values["file"], "r")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closing()) }()
	if offset, _ := strconv.ParseInt(a.Values["offset"], 10, 64); offset > 0 { // 0 if it was not given
		if err := c.Run(ctx, "guest-file-seek", map[string]any{"handle": handle, "offset": offset, "whence": "set"}, nil); err != nil {
			return nil, err
		}
	}
	left := maxRead
	if count, err := strconv.Atoi(a.Values["count"]); err == nil {
		left = count
	}
	var content []byte
	for over := false; !over && left > 0; {
		var part struct {
			Count int
			Data  []byte `json:"buf-b64"`
			EOF   bool
		}
		if err := c.Run(ctx, "guest-file-read", map[string]any{"handle": handle, "count": min(left, chunk)}, &part); err != nil {
			return nil, err
		}
		content, left, over = append(content, part.Data...), left-part.Count, part.EOF || part.Count == 0
	}
	said := method.Record{"content": string(content), "bytes-read": len(content)}
	if a.Values["decode"] == "0" {
		said["content"] = base64.StdEncoding.EncodeToString(content)
	}
	if left <= 0 {
		said["truncated"] = 1
	}
	return said, nil
}

func writeFile(ctx context.Context, a *guests.Asked, c *agentchannel.Channel) (answer any, err error) {
	data := a.Values["content"]
	if a.Values["encode"] != "0" {
		data = base64.StdEncoding.EncodeToString([]byte(data))
	}
	handle, closing, err := open(ctx, c, a.Values["file"], "wb")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closing()) }()
	return nil, c.Run(ctx, "guest-file-write", map[string]any{"handle": handle, "buf-b64": data}, nil)
}
