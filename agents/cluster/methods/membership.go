package methods

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/statefile"
)

// Tasks that change to which cluster this node belongs, as Proxmox VE calls them.
const (
	createTask = "clustercreate"
	joinTask   = "clusterjoin"
)

// membership are the methods that change who belongs to the cluster. 'pvecm' does it.
func (d domain) membership() []method.Method {
	const at = " /cluster/config"
	force := tasks.Parameters(joinTask)["force"]
	return []method.Method{
		{At: "POST" + at, Text: "Create a new cluster with this node as its first member.", For: method.Root, Keys: tasks.Parameters(createTask), Do: func(ctx context.Context, c *method.Call) (any, error) {
			return d.hand(ctx, c, task.Request{Type: createTask, ID: c.Values["clustername"], Params: c.Values})
		}},
		{At: "POST" + at + "/join", Text: "Join this node to an existing cluster.", For: method.Root, Do: d.join, Keys: tasks.Parameters(joinTask).With(schema.Keys{
			"hostname":    schema.Matching(`[^-\s]\S*`).Must().Help("Host name or IP address of an existing cluster member."),
			"fingerprint": schema.Named("fingerprint").Must().Help("SHA-256 fingerprint of that cluster member's TLS certificate."),
			"password":    schema.Text().Long(128).Must().Help("The root password of that cluster member."),
		})},
		{At: "POST" + at + "/nodes/{node}", Text: "Add a node to the cluster configuration, so that it can join later.", For: method.Root, Do: d.enter, Keys: tasks.MemberKeys(0).With(schema.Keys{
			"node":        method.Node().Must(),
			"apiversion":  schema.Integer().Help("Version of the cluster join API that the new node uses."),
			"new_node_ip": schema.Named("ip").Help("IP address of the new node, used if no link is given."),
			"force":       force,
		})},
		{At: "POST /etcpve/invitation", Text: "Create join information for a new node, valid for ten minutes, in the form that 'pvecm joininfo' prints.", For: method.Root, Do: d.invite},
		{At: "POST /etcpve/quorum", Text: "Let this node continue without the nodes that are missing from its quorum, as 'pvecm expected 1' does. They must be switched off.",
			For: method.Root, Do: method.Silent(d.continueWithoutQuorum)},
		{At: "DELETE" + at + "/nodes/{node}", Text: "Remove another node from the cluster.", For: method.Root, Do: func(ctx context.Context, c *method.Call) (any, error) {
			_, err := d.Run.Run(ctx, host.Command{Argv: []string{"pvecm", "delnode", c.Values["node"]}})
			return nil, err
		}},
	}
}

// continueWithoutQuorum refuses a quorum that has returned since the user was asked: pvecm would lower the votes of a healthy cluster.
func (d domain) continueWithoutQuorum(ctx context.Context, _ *method.Call) error {
	m, err := view.Of(d.Tree).Members()
	if err != nil {
		return err
	}
	if !m.Cluster || m.Quorate {
		return &method.Refusal{Status: http.StatusConflict, Text: "this node has a quorum"}
	}
	return d.runPvecm(ctx, "", "expected", "1", "--force")
}

// hand has this node do a task.
func (d domain) hand(ctx context.Context, c *method.Call, r task.Request) (any, error) {
	r.User = c.Caller.String()
	return task.Asking{Tree: d.Tree, Node: d.Node, LogDir: d.Logs, Line: c.Line}.Answer(ctx, r)
}

// invite answers what 'pvecm joininfo' prints, for a node that joins at once.
func (d domain) invite(ctx context.Context, _ *method.Call) (any, error) {
	out, err := d.Run.Run(ctx, host.Command{Argv: []string{"pvecm", "joininfo", "--valid", "10m"}})
	return strings.TrimSpace(string(out)), err
}

// invitation asks the member for one, as its root. So a wrong password is told at once, and
// nothing but the invitation is kept until the node has joined.
func invitation(ctx context.Context, c *method.Call) (invited string, err error) {
	member := endpoint.New(c.Values["hostname"], endpoint.Port, c.Values["fingerprint"])
	defer member.Close()
	var proof struct{ Ticket, CSRFPreventionToken string }
	if err := member.Ask(ctx, http.MethodPost, "access/ticket", url.Values{"username": {method.Administrator.User}, "password": {c.Values["password"]}}, &proof); err != nil {
		return "", err
	}
	member.Header.Set("Authorization", "PVEAuthCookie="+proof.Ticket)
	member.Header.Set("CSRFPreventionToken", proof.CSRFPreventionToken)
	err = member.Ask(ctx, http.MethodPost, "etcpve/invitation", nil, &invited)
	return invited, err
}

// join has the node join. The invitation is not for those who may read the tree, where the
// task is: it lies in a file for root until the task has it.
func (d domain) join(ctx context.Context, c *method.Call) (any, error) {
	invited, err := invitation(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(d.Secrets, 0o700); err != nil {
		return nil, err
	}
	params := maps.Clone(c.Values)
	delete(params, "password")
	delete(params, "fingerprint")
	params["secret"] = "join-" + rand.Text()
	upid, err := task.Asking{Tree: d.Tree, Node: d.Node}.Hand(ctx, task.Request{Type: joinTask, ID: c.Values["hostname"], User: c.Caller.String(), Params: params})
	if err != nil {
		return nil, err
	}
	// The task gets its invitation only now: it replaces the tree, the one place that tells its UPID.
	return upid, statefile.WriteUnsynced(filepath.Join(d.Secrets, params["secret"]), []byte(invited), 0o600)
}

// invitationWait is how long the task of a join waits for the method that has asked for it.
const invitationWait = time.Minute

// takeInvitation waits for the file with an invitation, and removes it.
func takeInvitation(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, invitationWait)
	defer cancel()
	for {
		if invited, err := os.ReadFile(name); !errors.Is(err, os.ErrNotExist) {
			return invited, errors.Join(err, os.Remove(name))
		}
		if wait.Sleep(ctx, 20*time.Millisecond) != nil {
			return nil, fmt.Errorf("the cluster member did not return the information needed to join: %w", ctx.Err())
		}
	}
}

// Tasks are the handlers of these tasks.
func Tasks(o Options) map[string]task.Handler {
	d := domain{Options: o}
	return map[string]task.Handler{
		createTask: func(ctx context.Context, r task.Request, log *task.Log) error {
			return d.pvecm(ctx, log, nil, append([]string{"pvecm", "create", r.Params["clustername"]}, options(r.Params)...))
		},
		joinTask: func(ctx context.Context, r task.Request, log *task.Log) error {
			invited, err := takeInvitation(ctx, filepath.Join(d.Secrets, filepath.Base(r.Params["secret"])))
			if err != nil {
				return err
			}
			// The tree with this task in it goes away meanwhile, which is no wish to stop.
			return d.pvecm(context.WithoutCancel(ctx), log, invited, append([]string{"pvecm", "add", "--join-info=-"}, options(r.Params)...))
		},
	}
}

// pvecm runs the command of that name. A task's log gets what it says.
func (d domain) pvecm(ctx context.Context, log *task.Log, typed []byte, argv []string) error {
	out, err := d.Run.Run(ctx, host.Command{Argv: argv, Stdin: typed})
	for line := range strings.Lines(string(out)) {
		log.Printf("%s", strings.TrimRight(line, "\n"))
	}
	return err
}

// options are what was given of that which pvecm takes by the same names.
func options(values schema.Values) (words []string) {
	known := corosync.Linked(schema.Keys{"apiversion": nil, "force": nil, "new_node_ip": nil, "nodeid": nil, "token-coefficient": nil, "votes": nil})
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if value, given := values[name]; given {
			words = append(words, "--"+name+"="+value)
		}
	}
	return words
}

// enter defines a node, and shows the definition that it needs.
func (d domain) enter(ctx context.Context, c *method.Call) (any, error) {
	if _, err := d.Run.Run(ctx, host.Command{Argv: append([]string{"pvecm", "addnode", c.Values["node"]}, options(c.Values)...)}); err != nil {
		return nil, err
	}
	text, err := d.Tree.ReadFile(corosync.File)
	return method.Record{"corosync_conf": string(text), "corosync_authkey": "", "warnings": []string{}}, err
}
