package pvesr

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"etcpve/agents/kit/method"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
)

// printRemoteStatus prints a table, and below it what needs whole sentences.
func printRemoteStatus(c *cli.Call, answer any) error {
	if c.Structured() {
		return tools.Print(c, nil, answer)
	}
	var notes strings.Builder
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "Guest\tNode\tRole\tRemote\tLastSync\tAge\tState")
	for _, r := range answer.([]method.Record) {
		fmt.Fprintf(w, "%v\t%v\t%v\t%s\t%s\t%s\t%s\n", r["vmid"], r["node"], r["role"], cmp.Or(text(r, "remote"), "-"), timeText(number(r, "last_sync")), ageText(r), remoteState(r))
		for _, note := range [][2]string{{"switched", ""}, {"omitted", "not in the copy: "}, {"kept", "kept from before a failover: "}} {
			if r[note[0]] != nil {
				fmt.Fprintf(&notes, "guest %v: %s%v\n", r["vmid"], note[1], r[note[0]])
			}
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := io.WriteString(c.Out, notes.String())
	return err
}

func remoteState(r method.Record) string {
	switch {
	case text(r, "running") == "1":
		return "SYNCING"
	case r["error"] != nil:
		return strings.ReplaceAll(text(r, "error"), "\n", "; ")
	case r["remote"] == nil && text(r, "role") == "live":
		return "-" // only the cluster with the job knows
	case r["last_sync"] == nil:
		return "no copy yet"
	case r["remote"] == nil:
		return "complete"
	}
	return "OK"
}
