package methods

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/guests/history"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// readFile returns a rule file; one that does not exist is empty.
func readFile(path string) (string, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return string(text), err
}

// setOf returns the set that a call is about.
func setOf(d *firewall.Document, c *method.Call) (firewall.IPSet, error) {
	set, found := d.IPSet(strings.ToLower(c.Values["name"]))
	if !found {
		return set, fmt.Errorf("no such IPSet '%s'", c.Values["name"])
	}
	return set, nil
}

// entryOf returns the entry of a set that a call is about.
func entryOf(d *firewall.Document, c *method.Call) (firewall.Entry, error) {
	set, err := setOf(d, c)
	if err != nil {
		return firewall.Entry{}, err
	}
	cidr := c.Values["cidr"]
	if network, err := netip.ParsePrefix(cidr); err == nil {
		cidr = network.Masked().String()
	}
	want, err := firewall.ParseAddress(cidr)
	if err != nil {
		return firewall.Entry{}, method.BadParameter(map[string]string{"cidr": err.Error()})
	}
	for _, e := range set.Entries {
		if e.Address.String() == want.String() {
			return e, nil
		}
	}
	return firewall.Entry{}, fmt.Errorf("no such entry '%s' in IPSet '%s'", c.Values["cidr"], c.Values["name"])
}

// shownAddress is the address of an entry as it was sent. Only one with a prefix is cut to its network.
func shownAddress(e firewall.Entry) string {
	written := withoutHostPrefix(e.Written)
	if e.Address.IsNetwork() && strings.Contains(written, "/") {
		return e.Address.String()
	}
	return written
}

func entry(e firewall.Entry, digest string) method.Record {
	r := method.Record{"cidr": shownAddress(e), "digest": digest}
	r.Put("comment", e.Comment)
	if e.Negated {
		r["nomatch"] = 1
	}
	return r
}

// entryLine is an entry as the file has it.
func entryLine(address string, negated bool, comment string) string {
	if negated {
		address = "!" + address
	}
	return noted(address, comment)
}

func (s scope) listEntries(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	set, err := setOf(d, c)
	all := []method.Record{}
	for _, e := range set.Entries {
		all = append(all, entry(e, digest))
	}
	return all, err
}

func (s scope) oneEntry(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	e, err := entryOf(d, c)
	if err != nil {
		return nil, err
	}
	return entry(e, digest), nil
}

func (s scope) addEntry(ctx context.Context, c *method.Call) error {
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		set, err := setOf(d, c)
		if err != nil {
			return "", err
		}
		if _, err := entryOf(d, c); err == nil {
			return "", method.BadParameter(map[string]string{"cidr": fmt.Sprintf("address '%s' already exists", c.Values["cidr"])})
		}
		return d.Append(set.Line, entryLine(c.Values["cidr"], c.Bool("nomatch"), c.Values["comment"]))
	})
}

func (s scope) setEntry(ctx context.Context, c *method.Call) error {
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		e, err := entryOf(d, c)
		negated := e.Negated
		if c.Has("nomatch") {
			negated = c.Bool("nomatch")
		}
		if err != nil {
			return "", err
		}
		return d.Splice(e.Line, 1, entryLine(e.Written, negated, remark(c, e.Comment)))
	})
}

func (s scope) removeEntry(ctx context.Context, c *method.Call) error {
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		e, err := entryOf(d, c)
		return d.Delete(e.Line), err
	})
}

// log is the method that shows what the firewall of a node has logged, or what of it is
// about one guest.
func (s scope) log(needs []method.Need) method.Method {
	number := func(text string) *schema.Property { return schema.Integer().Min(0).Help(text) }
	return method.Method{At: "GET " + s.at + "/log", Text: "Read the firewall log.", OnNode: true, Do: s.showLog, Needs: needs, Keys: schema.Keys{
		"limit": number("Maximum number of lines to return; 50 by default."), "start": number("Number of lines to skip."),
		"since": number("Return only lines logged at or after this time, in seconds since the Unix epoch."), "until": number("Return only lines logged up to this time, in seconds since the Unix epoch."),
	}}
}

// logged is a line of the log: a VMID, or 0, the level, the chain and the time come first.
var logged = lazyregexp.New(`^(\d+) \d+ \S+ (\d\d/\w{3}/\d{4}:\d\d:\d\d:\d\d [+-]\d{4}) `)

func (s scope) showLog(_ context.Context, c *method.Call) (any, error) {
	f, err := os.Open(s.Log)
	if errors.Is(err, fs.ErrNotExist) {
		return method.Part{Data: []method.Record{}}, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	bound := func(name string, without int64) int64 {
		if n, err := strconv.ParseInt(c.Values[name], 10, 64); err == nil {
			return n
		}
		return without
	}
	start, limit, since, until := bound("start", 0), bound("limit", 50), bound("since", 0), bound("until", 1<<62)
	if vmid, ok := layout.ParseVMID(c.Values["vmid"]); ok && !c.Root() { // not the packets of an earlier guest
		l, err := history.GuestLifetime(s.Tree, vmid)
		if err != nil {
			return nil, err
		}
		since = max(since, l.Created.Time)
	}
	all, total := []method.Record{}, int64(0)
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		m := logged.FindStringSubmatch(lines.Text())
		if s.kind == firewall.Guest && (m == nil || m[1] != c.Values["vmid"]) {
			continue
		}
		if m != nil {
			at, err := time.Parse("02/Jan/2006:15:04:05 -0700", m[2])
			if err == nil && (at.Unix() < since || at.Unix() > until) {
				continue
			}
		}
		if total++; total > start && total <= start+limit {
			all = append(all, method.Record{"n": total, "t": lines.Text()})
		}
	}
	return method.Part{Data: all, Total: int(total)}, lines.Err()
}
