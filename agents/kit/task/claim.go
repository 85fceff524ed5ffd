package task

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout/pvefs"
)

// claimKey begins the parameters by which a task notes what it makes or removes,
// such as "claim local%3A100/vm-100-disk-0.raw: made".
const claimKey = "claim "

// released is what is noted of a thing that is no more the task's.
const released = "released"

// A name has no colon as a parameter.
var (
	asKey   = strings.NewReplacer("%", "%25", ":", "%3A")
	fromKey = strings.NewReplacer("%25", "%", "%3A", ":")
)

// Claim notes in the file of the task that things are its own, before anything is
// done to them, and for what. Each is a line of its own, so that others can take
// one from it at any time.
func (l *Log) Claim(purpose string, things ...string) error {
	var lines []string
	for _, thing := range things {
		lines = append(lines, claimKey+asKey.Replace(thing), purpose)
	}
	if l.claims == nil {
		l.claims = map[string]string{}
	}
	for _, thing := range things {
		l.claims[thing] = purpose
	}
	if l.keep == nil || len(lines) == 0 {
		return nil
	}
	return l.keep(lines...)
}

// Claims are the things that are the task's, each with its purpose: as the file
// says now, since others may have taken some.
func (l *Log) Claims() (map[string]string, error) {
	if l.read == nil {
		return maps.Clone(l.claims), nil
	}
	f, err := l.read()
	if errors.Is(err, os.ErrNotExist) { // removed to stop the task
		return maps.Clone(l.claims), nil
	}
	return f.Request.claims(), err
}

// IsClaim reports whether a parameter was not asked for, but is a claim.
func IsClaim(key string) bool { return strings.HasPrefix(key, claimKey) }

func (r Request) claims() map[string]string {
	all := map[string]string{}
	for key, purpose := range r.Params {
		if thing, ok := strings.CutPrefix(key, claimKey); ok && purpose != released {
			all[fromKey.Replace(thing)] = purpose
		}
	}
	return all
}

// Release takes things from all tasks of some nodes that have claimed them and not
// ended. Whoever makes a thing calls it before, while nobody else can: what is not
// there now is not what they made.
func Release(tree pvefs.Tree, nodes []string, is func(thing string) bool) error {
	return eachClaim(tree, nodes, is, func(dir string, f File, thing string) error {
		err := appendTo(tree, filepath.Join(dir, f.Name), tasks.Line(claimKey+asKey.Replace(thing), released))
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	})
}

// Claimant returns the name of a running task of some nodes that has claimed a thing, or "".
// With purposes, only claims for one of those count.
func Claimant(tree pvefs.Tree, nodes []string, is func(thing string) bool, purposes ...string) (name string, err error) {
	err = eachClaim(tree, nodes, is, func(_ string, f File, thing string) error {
		isMeant := purposes == nil || slices.Contains(purposes, f.Request.claims()[thing])
		if isMeant && !f.silenced() {
			name = f.Name
		}
		return nil
	})
	return name, err
}

// eachClaim visits the matching claims of the unfinished tasks of some nodes.
func eachClaim(tree pvefs.Tree, nodes []string, is func(thing string) bool, visit func(dir string, f File, thing string) error) error {
	for _, node := range nodes {
		dir := Dir(node)
		all, err := scan(tree, dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		for _, f := range all {
			if !f.IsUnfinished() {
				continue // nobody cleans up after it any more
			}
			for thing := range f.Request.claims() {
				if !is(thing) {
					continue
				}
				if err := visit(dir, f, thing); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
