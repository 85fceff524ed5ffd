// Package pvesr implements the pvesr tool, with the output of Proxmox VE's. Its commands are the
// methods of agents/replication/methods.
package pvesr

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/notification"
	"etcpve/agents/replication"
	"etcpve/agents/replication/methods"
	"etcpve/agents/replication/remote"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

// New returns the tool for a node.
func New(node remote.Node) *cli.Tool {
	n := node.Node
	all := append(methods.Table(node), node.Methods()...)
	id := []cli.Param{{Name: "id", Rule: methods.JobID().Must()}}
	update := func(values schema.Values) func(context.Context, *cli.Call) error {
		return func(ctx context.Context, c *cli.Call) error {
			values["id"] = c.Values["id"]
			_, err := tools.Ask(ctx, method.Find(all, "PUT /cluster/replication/{id}"), values, c)
			return err
		}
	}
	return tools.Face{Name: "pvesr", Summary: "manage storage replication", Node: n.Name, Methods: all,
		Own: append([]cli.Command{
			{Words: "enable", Summary: "Enable a replication job.", Args: id, Run: update(schema.Values{"delete": "disable"})},
			{Words: "disable", Summary: "Disable a replication job. Its copy stays, and HA may still use it.", Args: id, Run: update(schema.Values{"disable": "1"})},
			{Words: "run", Summary: "Run the jobs of this node that are due, or one job, and wait for the end.", Run: runner(n), Options: schema.Keys{
				"id":      methods.JobID(),
				"mail":    schema.Bool().Else(0).Help("Send a notification if a job fails."),
				"verify":  schema.Bool().Else(0).Help("Compare the whole copy with the guest's volumes, and repair what differs."),
				"verbose": schema.Bool().Else(0).Help("Print the log of each run."),
			}},
		}, internalCommands(n)...),
		Ways: map[string]tools.Way{
			"create-local-job": {Set: schema.Values{"type": "local"}},
			"list":             {Print: table("%-20s %-20s %10s %5s %8s\n", "JobID Target Schedule Rate Enabled", jobRow)},
			"status":           {Print: table("%-10s %-10s %-20s %20s %20s %10s %10s %s\n", "JobID Enabled Target LastSync NextSync Duration FailCount State", statusRow)},
			"read":             {Print: printJSON},
			"log":              {Print: printLog},
			"states":           {Print: table("%-12s %-17s %-21s %s\n", "Node State Time Disks", stateRow)},
			"remote-job log":   {Print: printLog},
			"remote status":    {Print: printRemoteStatus},
			"copies":           {Print: printCopies},
		}}.Tool()
}

func runner(n replication.Node) func(context.Context, *cli.Call) error {
	return func(ctx context.Context, c *cli.Call) error {
		var line func(string)
		if schema.IsTrue(c.Values["verbose"], false) {
			line = func(text string) { fmt.Fprintln(c.Out, text) }
		}
		if notify := n.Notify; notify != nil && !schema.IsTrue(c.Values["mail"], false) {
			n.Notify = func(ctx context.Context, e notification.Event) error {
				if e.Severity == "error" { // the caller sees the failure, but not a repair
					return nil
				}
				return notify(ctx, e)
			}
		}
		return n.RunNow(ctx, c.Values["id"], schema.IsTrue(c.Values["verify"], false), line)
	}
}

func ageText(r method.Record) string {
	if r["age"] == nil {
		return "-"
	}
	return (time.Duration(number(r, "age")) * time.Second).String()
}

func stateRow(r method.Record) []any {
	return []any{r["node"], r["state"], timeText(number(r, "time")), text(r, "disks") + map[string]string{"1": " (may be damaged)"}[text(r, "damaged")]}
}

// text returns a value of a record, or "" if there is none.
func text(r method.Record, key string) string {
	switch value := r[key].(type) {
	case nil:
		return ""
	case json.RawMessage:
		return string(value)
	}
	return fmt.Sprint(r[key])
}

func number(r method.Record, key string) int64 {
	n, _ := strconv.ParseInt(text(r, key), 10, 64) // none is 0
	return n
}

func table(format, heads string, row func(method.Record) []any) func(*cli.Call, any) error {
	return func(c *cli.Call, answer any) error {
		if c.Structured() {
			return tools.Print(c, nil, answer)
		}
		var b strings.Builder
		var titles []any
		for title := range strings.FieldsSeq(heads) {
			titles = append(titles, title)
		}
		fmt.Fprintf(&b, format, titles...)
		for _, r := range answer.([]method.Record) {
			fmt.Fprintf(&b, format, row(r)...)
		}
		_, err := io.WriteString(c.Out, b.String())
		return err
	}
}

func enabled(r method.Record) string {
	if text(r, "disable") == "1" {
		return "No"
	}
	return "Yes"
}

func jobRow(r method.Record) []any {
	return []any{r["id"], "local/" + text(r, "target"), cmp.Or(text(r, "schedule"), "*/15"), cmp.Or(text(r, "rate"), "-"), enabled(r)}
}

func timeText(t int64) string {
	if t == 0 {
		return "-"
	}
	return time.Unix(t, 0).In(host.Location()).Format("2006-01-02_15:04:05")
}

func statusRow(r method.Record) []any {
	next, duration, state := timeText(number(r, "next_sync")), "-", "OK"
	if t := number(r, "next_sync"); t > 0 && t <= time.Now().Unix() {
		next = "pending"
	}
	if seconds, ok := r["duration"].(float64); ok {
		duration = strconv.FormatFloat(seconds, 'f', 3, 64)
	}
	switch {
	case r["pid"] != nil:
		state = "SYNCING"
	case r["error"] != nil:
		state = strings.ReplaceAll(text(r, "error"), "\n", "; ")
	case r["postponed"] != nil:
		state = "postponed: " + text(r, "postponed")
	case number(r, "last_sync") == 0:
		state = "no copy yet"
	case text(r, "in_sync") == "0":
		state = "not in sync"
	}
	return []any{r["id"], enabled(r), text(r, "type") + "/" + text(r, "target"), timeText(number(r, "last_sync")), next, duration, text(r, "fail_count"), state}
}

func printJSON(c *cli.Call, answer any) error {
	text, err := json.MarshalIndent(answer, "", "   ")
	if err == nil {
		_, err = fmt.Fprintf(c.Out, "%s\n", text)
	}
	return err
}

func printLog(c *cli.Call, answer any) (err error) {
	for _, line := range answer.([]method.Record) {
		_, err = fmt.Fprintln(c.Out, line["t"])
	}
	return err
}

// printCopies prints a table, and below it what needs whole sentences.
func printCopies(c *cli.Call, answer any) error {
	if c.Structured() {
		return tools.Print(c, nil, answer)
	}
	var notes strings.Builder
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "Guest\tNode\tState\tJob\tTime\tAge\tHA")
	for _, r := range answer.([]method.Record) {
		if in := text(r, "in_sync"); in != "" && r["state"] == "complete" {
			r["state"] = map[string]string{"0": "stale", "1": "in sync"}[in]
		}
		usable := map[string]string{"": "-", "0": "no", "1": "yes"}[text(r, "ha")]
		fmt.Fprintf(w, "%v\t%v\t%v\t%s\t%s\t%s\t%s\n", r["guest"], r["node"], r["state"], cmp.Or(text(r, "job"), "-"), timeText(number(r, "time")), ageText(r), usable)
		for _, note := range [][2]string{
			{"takeover", ""}, {"removed", "removed at the takeover: "}, {"omitted", "not in the copy on " + text(r, "node") + ": "},
			{"lacks", "a takeover on " + text(r, "node") + " would remove from the configuration: "},
			{"fault", "the copy on " + text(r, "node") + " cannot be used: "},
			{"stranded", "only on " + text(r, "node") + ", and attached again when the guest returns there: "},
			{"kept", "kept on " + text(r, "node") + " until you delete it: "},
		} {
			if r[note[0]] != nil {
				fmt.Fprintf(&notes, "guest %v: %s%v\n", r["guest"], note[1], r[note[0]])
			}
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := io.WriteString(c.Out, notes.String())
	return err
}
