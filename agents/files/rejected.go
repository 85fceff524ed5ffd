package files

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"time"

	"etcpve/agents/kit/method"
)

// rejected lists why saves were refused, newest first. A text that was refused may be
// about things that the file does not have, so it takes the right to read about all.
func (d domain) rejected(_ context.Context, c *method.Call) (any, error) {
	if node := c.Values["node"]; node != "" && node != d.Node {
		return nil, method.ErrElsewhere
	}
	text, err := d.Tree.ReadFile(".rejected")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all, may, h := []method.Record{}, map[string]bool{}, d.horizonOf(c)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	for i := len(lines) - 1; i >= 0; i-- {
		name, r := rejection(lines[i])
		if r == nil {
			continue
		}
		if _, known := may[name]; !known {
			may[name] = d.mayRead(c, name, "") == nil
		}
		if may[name] && h.showsRefusal(name, r["time"].(int64)) {
			all = append(all, r)
		}
	}
	return all, nil
}

// rejection reads "TIME USER FILE:LINE:COLUMN: KEY: REASON", where line, column and key may be
// missing. It returns no record for anything else.
func rejection(line string) (name string, r method.Record) {
	f := strings.SplitN(line, " ", 3)
	if len(f) < 3 {
		return "", nil
	}
	at, err := time.Parse(time.RFC3339, f[0])
	name, reason, ok := strings.Cut(f[2], ":")
	if err != nil || !ok {
		return "", nil
	}
	if r = complaint(f[2]); r["file"] == nil {
		r = method.Record{"file": name, "reason": strings.TrimSpace(reason)}
	}
	r["time"], r["user"] = at.Unix(), f[1]
	return name, r
}
