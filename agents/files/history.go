package files

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/aymanbagabas/go-udiff"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// past is where the file system keeps what files said before.
const past = ".history"

// A version is a line of a file's log.
type version struct {
	file       string // a guest's is another after each migration
	number     string
	time       int64
	node, user string
	size       string // "removed" for the end of the file
}

func (v version) removed() bool { return v.size == "removed" }

// log returns the versions of a file, oldest first; there may be none.
func (d domain) log(name string) (all []version, err error) {
	text, err := os.ReadFile(filepath.Join(d.Tree, past, name, "log"))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) < 5 {
			continue
		}
		at, err := time.Parse(time.RFC3339, f[1])
		if err != nil {
			return nil, fmt.Errorf("%s/%s/log: %w", past, name, err)
		}
		all = append(all, version{file: name, number: f[0], time: at.Unix(), node: f[2], user: f[3], size: f[4]})
	}
	return all, err
}

// record is a version as answers have it.
func (v version) record() method.Record {
	number, _ := strconv.ParseInt(v.number, 10, 64) // as the file system wrote it
	r := method.Record{"version": number, "time": v.time, "user": v.user, "node": v.node}
	if size, err := strconv.Atoi(v.size); err == nil {
		r["size"] = size
	} else {
		r["gone"] = 1
	}
	return r
}

// content is what a file said in a version.
func (d domain) content(v version) (string, error) {
	if v.removed() {
		return "", nil
	}
	text, err := os.ReadFile(filepath.Join(d.Tree, past, v.file, v.number))
	return string(text), err
}

// history lists versions, newest first, or shows one.
func (d domain) history(_ context.Context, c *method.Call) (any, error) {
	name, err := d.named(c)
	if err != nil {
		return nil, err
	}
	if err := d.sees(c, name); err != nil {
		return nil, err
	}
	if c.Has("version") {
		v, text, err := d.version(c, name)
		if err != nil {
			return nil, err
		}
		r := v.record()
		r["path"], r["text"] = name, guest.Hide(name, text)
		return r, nil
	}
	all, err := d.timeline(name)
	if err != nil {
		return nil, err
	}
	limit, err := strconv.Atoi(c.Values["limit"])
	if err != nil { // not given
		limit = 50
	}
	before, records := "", []method.Record{}
	first := max(0, len(all)-limit)
	if first > 0 {
		if before, err = d.content(all[first-1]); err != nil {
			return nil, err
		}
	}
	for i, v := range all[first:] {
		after, err := d.content(v)
		if errors.Is(err, fs.ErrNotExist) { // forgotten since
			continue
		}
		if err != nil {
			return nil, err
		}
		r := v.record()
		if first+i > 0 || v.number != "0" { // how the oldest came about is not known
			r["added"], r["removed"], r["lines"] = compare(guest.Hide(name, before), guest.Hide(name, after))
		}
		if d.mayRead(c, name, before) != nil || d.mayRead(c, name, after) != nil {
			delete(r, "lines") // it was about more than the caller may see
		}
		records, before = append(records, r), after
	}
	slices.Reverse(records)
	return records, nil
}

// maxLines is how many changed lines of a version are told. The others are counted.
const maxLines = 200

// compare tells which lines have gone and come, each with its sign in front.
func compare(before, after string) (added, removed int, lines []string) {
	lines = []string{}
	for _, e := range udiff.Lines(before, after) {
		for sign, part := range []string{before[e.Start:e.End], e.New} {
			for line := range strings.Lines(part) {
				if sign == 0 {
					removed++
				} else {
					added++
				}
				if len(lines) < maxLines {
					lines = append(lines, "-+"[sign:sign+1]+strings.TrimRight(line, "\r\n"))
				}
			}
		}
	}
	return added, removed, lines
}

// sees refuses a caller who may not see what a file says now, or said when it was last
// there.
func (d domain) sees(c *method.Call, name string) error {
	text, there, err := d.read(name)
	if err != nil || there {
		return errors.Join(err, d.mayRead(c, name, text))
	}
	if err := d.mayRead(c, name, ""); err != nil {
		return err
	}
	all, err := d.log(name)
	if err != nil {
		return err
	}
	for _, v := range slices.Backward(all) {
		if !v.removed() {
			text, err := d.content(v)
			return errors.Join(err, d.mayRead(c, name, text))
		}
	}
	return absent(name)
}

// version returns the version that a call names, if the caller may read it.
func (d domain) version(c *method.Call, name string) (v version, text string, err error) {
	all, err := d.timeline(name)
	if err != nil {
		return v, "", err
	}
	number := strings.TrimLeft(c.Values["version"], "+0")
	i := slices.IndexFunc(all, func(v version) bool { return strings.TrimLeft(v.number, "0") == number })
	if i < 0 || all[i].removed() {
		return v, "", method.Unfit(map[string]string{"version": fmt.Sprintf("'%s' has no text of this number", name)})
	}
	if text, err = d.content(all[i]); err == nil {
		err = d.mayRead(c, name, text)
	}
	return all[i], text, err
}

// undo saves a file as it was in a version.
func (d domain) undo(_ context.Context, c *method.Call) (any, error) {
	name, err := d.named(c)
	if err != nil {
		return nil, err
	}
	_, text, err := d.version(c, name)
	if err != nil {
		return nil, err
	}
	return d.replace(c, name, func(string) string { return text })
}

// moment shows which version each file had at a time. What nodes note all the time by
// themselves is left out.
func (d domain) moment(_ context.Context, c *method.Call) (any, error) {
	dir := strings.Trim(c.Values["path"], "/")
	if dir != "" {
		if _, err := d.named(d.with(c, map[string]string{"path": dir})); err != nil {
			return nil, err
		}
	}
	at, err := strconv.ParseInt(c.Values["time"], 10, 64)
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	err = d.walk(dir, func(name string, log []version) error {
		if d.sees(c, name) != nil {
			return nil
		}
		i := len(log) - 1
		for i >= 0 && log[i].time > at {
			i--
		}
		now := log[len(log)-1]
		r := method.Record{"path": name, "changed": method.Flag(i != len(log)-1), "now": now.record()}
		switch {
		case i >= 0 && !log[i].removed():
			for key, value := range log[i].record() {
				r[key] = value
			}
		case now.removed() && r["changed"] == 0:
			return nil // neither then nor now
		}
		all = append(all, r)
		return nil
	})
	return all, err
}

// walk calls see with the log of each file that has a past below a directory.
func (d domain) walk(dir string, see func(name string, log []version) error) error {
	entries, err := os.ReadDir(filepath.Join(d.Tree, past, dir))
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	for _, e := range entries {
		name := layout.Join(dir, e.Name())
		if !e.IsDir() || restless(name) {
			continue
		}
		log, err := d.log(name)
		if err == nil && len(log) > 0 {
			err = see(name, log)
		} else if err == nil || errors.Is(err, syscall.EISDIR) {
			err = d.walk(name, see)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// restless reports whether a file or directory holds what nodes do, not what they are to
// be.
func restless(name string) bool {
	_, last := layout.Split(name)
	return last == "tasks" || last == "lrm_status" || last == "manager_status" || last == "crm_commands" || last == "authkey.pub" || last == "authkey.pub.old"
}
