package tools

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/snapshot"
	"etcpve/agents/kit/method"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/text"
)

// line is a setting on one line: a description is percent-encoded, as in the file.
func line(key string, value any) string {
	if raw, ok := value.(json.RawMessage); ok {
		value = string(raw)
	}
	if key == "env" { // whose variables are separated by NUL
		value = strings.ReplaceAll(fmt.Sprint(value), "\x00", " ")
	}
	if key == "description" {
		return key + ": " + text.Encode(fmt.Sprint(value))
	}
	return fmt.Sprintf("%s: %v", key, value)
}

// PrintConfig prints settings as their file has them.
func PrintConfig(c *cli.Call, answer any) error {
	settings := answer.(method.Record)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if key != "digest" {
			fmt.Fprintln(c.Out, line(key, settings[key]))
		}
	}
	return nil
}

// PrintPending prints settings with what waits to take their place.
func PrintPending(c *cli.Call, answer any) error {
	for _, e := range answer.([]method.Record) {
		key := e["key"].(string)
		for _, part := range [][2]string{{"value", "cur"}, {"pending", "new"}} {
			value, there := e[part[0]]
			word := part[1]
			if e["delete"] != nil {
				word = "del"
			}
			if there {
				fmt.Fprintln(c.Out, word, line(key, value))
			}
		}
	}
	return nil
}

// PrintSnapshots prints the tree, a line each, one blank deeper for each parent.
func PrintSnapshots(c *cli.Call, answer any) error {
	depth := map[any]int{}
	for _, s := range answer.([]method.Record) {
		name, when, description := s["name"].(string), "", "no-description"
		if parent, ok := s["parent"]; ok {
			depth[name] = depth[parent] + 1
		}
		if at, ok := s["snaptime"].(int64); ok && at > 0 && name != snapshot.Current {
			when = time.Unix(at, 0).Local().Format(time.DateTime)
		}
		if first, _, _ := strings.Cut(s["description"].(string), "\n"); first != "" {
			description = first
		}
		prefix := strings.Repeat(" ", depth[name]) + "`->"
		fmt.Fprintf(c.Out, "%s %-*s %-23s %s\n", prefix, max(0, 30-len(prefix)), name, when, description)
	}
	return nil
}
