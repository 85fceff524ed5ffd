package files

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/redact"
	"etcpve/cfs/layout"
)

// positionPattern is how an error about a line of a file begins: FILE:LINE:COLUMN: KEY: REASON. Column
// and key may be missing.
var positionPattern = lazyregexp.New(`^([^\s:]+):(\d+)(?::\d+)?: (?:([A-Za-z][\w-]*): )?(.*)$`)

// complaint is an error with its place, if that is told.
func complaint(text string) method.Record {
	m := positionPattern.FindStringSubmatch(text)
	if m == nil {
		return method.Record{"reason": text}
	}
	line, _ := strconv.Atoi(m[2]) // digits
	r := method.Record{"file": m[1], "line": line, "reason": m[4]}
	r.Put("key", m[3])
	return r
}

// waiting are settings that are not in effect yet, with the reason.
func waiting(all []reconcile.Pending) []method.Record {
	list := []method.Record{}
	for _, p := range all {
		list = append(list, method.Record{"key": p.Key, "reason": p.Reason})
	}
	return list
}

// status is what the agents say of a file.
func (d domain) status(_ context.Context, c *method.Call) (any, error) {
	name, err := d.named(c)
	if err != nil {
		return nil, err
	}
	if err := d.sees(c, name); err != nil {
		return nil, err
	}
	text, err := d.Tree.ReadFile(filepath.Join(".status", name))
	if os.IsNotExist(err) {
		return method.Record{"path": name, "state": "unknown"}, nil
	}
	if err != nil {
		return nil, err
	}
	if _, isGuest := layout.GuestOf(name); isGuest { // it has the old values of pending changes
		text = []byte(redact.Hide(name, string(text)))
	}
	said, facts, errs := reconcile.ParseDocument(string(text)), []method.Record{}, []method.Record{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		switch key {
		case "state", "pending", "error", "":
		case "missing":
			errs = append(errs, complaint(value))
		default:
			facts = append(facts, method.Record{"key": key, "value": value})
		}
	}
	for _, text := range said.Errors {
		errs = append(errs, complaint(text))
	}
	return method.Record{"path": name, "state": string(said.State), "pending": waiting(said.Pending), "errors": errs, "facts": facts}, nil
}
