package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/aymanbagabas/go-udiff"

	"etcpve/agents/files/actions"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/journal"
	"etcpve/cfs/format/redact"
	"etcpve/cfs/layout"
)

// A logReader shows the history to one caller, for one request.
type logReader struct {
	domain
	*actions.Log
	call    *method.Call
	horizon horizon
	wanted  func(name string) bool // by the parameter "path"
	vmid    uint32                 // if that parameter is a VMID
}

func (d domain) newLogReader(c *method.Call) (r logReader, err error) {
	r = logReader{domain: d, call: c, horizon: d.horizonOf(c)}
	r.vmid, _ = layout.ParseVMID(c.Values["path"])
	if r.wanted, err = d.pathFilter(c); err == nil {
		r.Log, err = actions.Open(d.Tree)
	}
	return r, err
}

// pathFilter selects a file, a directory, or by a VMID the files of a guest. A guest's
// configuration is found on all nodes.
func (d domain) pathFilter(c *method.Call) (func(name string) bool, error) {
	given := strings.TrimSuffix(c.Values["path"], "/")
	if given == "" || given == "." || given == "/etc/pve" {
		return func(string) bool { return true }, nil
	}
	if vmid, ok := layout.ParseVMID(given); ok {
		return filesOfGuest(vmid), nil
	}
	path, err := d.named(d.with(c, map[string]string{"path": given + "/x"})) // which follows a link at its end too
	path = strings.TrimSuffix(path, "/x")
	g, isGuest := layout.GuestOf(path)
	return func(name string) bool {
		other, _ := layout.GuestOf(name)
		return name == path || strings.HasPrefix(name, path+"/") || isGuest && other.VMID == g.VMID
	}, err
}

func filesOfGuest(vmid uint32) func(name string) bool {
	return func(name string) bool {
		of, _ := actions.GuestOf(name)
		return of == vmid || actions.IsSharedByGuests(name)
	}
}

// indexOf returns the log index of the moment in a parameter.
func (r logReader) indexOf(key string, unset uint64) (uint64, error) {
	if r.call.Values[key] == "" {
		return unset, nil
	}
	index, err := r.IndexOf(r.call.Values[key])
	beyond, isBeyond := errors.AsType[*actions.OutOfReachError](err)
	if isBeyond && beyond.IsPast && key == "since" { // all that there is came after it
		return unset, nil
	}
	if isBeyond || err == nil {
		return index, outOfReach(err)
	}
	return 0, method.BadParameter(map[string]string{key: err.Error()})
}

func outOfReach(err error) error {
	if _, ok := errors.AsType[*actions.OutOfReachError](err); ok {
		return &method.Refusal{Status: http.StatusGone, Text: err.Error()}
	}
	return err
}

// mayKnow reports whether the caller can have a right to see a path. For some files the content decides.
func (r logReader) mayKnow(name string) bool {
	o, _ := objectOf(name)
	return r.wanted(name) && (o.kinds != nil || r.mayRead(r.call, name, "") == nil)
}

// isOfThisGuest reports whether a commit is not about an earlier guest, which is hidden from the caller.
func (r logReader) isOfThisGuest(name string, index uint64) bool {
	l, err := r.horizon.lifetime(name)
	return err == nil && index >= l.Created.Index && !r.horizon.hidesAll(l)
}

// visible returns the texts of a changed file, and whether the caller may read both.
func (r logReader) visible(f actions.File) (before, after []byte, ok bool, err error) {
	if before, after, err = r.Contents(f); err != nil {
		return nil, nil, false, err
	}
	return before, after, r.isOfThisGuest(f.Path, f.Index()) && r.isOfThisGuest(f.OldPath(), f.Index()) &&
		(before == nil || r.mayRead(r.call, f.OldPath(), string(before)) == nil) &&
		(after == nil || r.mayRead(r.call, f.Path, string(after)) == nil), nil
}

// isOfOtherGuests reports whether a change of a shared file leaves the wanted guest alone.
func (r logReader) isOfOtherGuests(name string, before, after []byte) bool {
	return r.vmid != 0 && actions.IsSharedByGuests(name) && !actions.ConcernsGuest(name, string(before), string(after), r.vmid)
}

// mayReadAll reports whether the caller may read all of some files, wanted or not.
func (r logReader) mayReadAll(files []actions.File) bool {
	if r.call.Root() || r.call.Shell() {
		return true
	}
	return !slices.ContainsFunc(files, func(f actions.File) bool {
		_, _, isVisible, _ := r.visible(f) // what cannot be read is hidden
		return !isVisible
	})
}

// describeFiles returns the wanted files that the caller may read.
func (r logReader) describeFiles(files []actions.File, withDiff bool) ([]method.Record, error) {
	records := []method.Record{}
	for _, f := range files {
		if !r.mayKnow(f.Path) && !r.mayKnow(f.OldPath()) {
			continue
		}
		before, after, ok, err := r.visible(f)
		if err != nil {
			return nil, err
		}
		hasChanged := f.Kind() != journal.Modified || string(before) != string(after)
		if ok && hasChanged && !r.isOfOtherGuests(f.Path, before, after) {
			records = append(records, describeFile(f.From, f.Path, before, after, withDiff))
		}
	}
	return records, nil
}

// describeFile describes the change of one file; nil stands for no file. Secrets never have a
// diff, not even for root: these answers end up in the logs of pipelines.
func describeFile(from, name string, before, after []byte, withDiff bool) method.Record {
	r := method.Record{"path": name, "change": journal.Modified}
	oldName, newName := "a/"+cmp.Or(from, name), "b/"+name
	switch {
	case before == nil:
		r["change"], oldName = journal.Created, os.DevNull
	case after == nil:
		r["change"], newName = journal.Removed, os.DevNull
	case from != "":
		r["change"], r["from"] = "moved", from
	}
	switch {
	case secret(name) || secret(from):
		r["secret"] = 1
	case !utf8.Valid(before) || !utf8.Valid(after):
		r["binary"] = 1
	default:
		old, now := redact.Hide(cmp.Or(from, name), string(before)), redact.Hide(name, string(after))
		if r["added"], r["removed"], _ = compare(old, now); withDiff {
			r["diff"] = udiff.Unified(oldName, newName, old, now)
		}
	}
	return r
}

// describeAction returns nil for an action of which the caller sees nothing.
func (r logReader) describeAction(a *actions.Action, withDiff bool) (method.Record, error) {
	files, err := r.describeFiles(a.Files, withDiff)
	if len(files) == 0 {
		return nil, err
	}
	record := method.Record{"id": int64(a.ID), "time": a.Time, "user": a.User, "node": a.Node, "commits": a.Commits, "files": files}
	record.Put("login", a.Login)
	record.Put("no-undo", a.InsteadOfUndo())
	if withDiff && !r.mayUndo(a) {
		record["may-undo"] = 0
	}
	record.Put("task", a.Task)
	if a.Message != "" && r.mayReadAll(a.Files) { // a message may be about any of the files
		record.Put("message", a.Message)
	}
	return record, nil
}

// log lists the actions that the caller may see, newest first.
func (d domain) log(ctx context.Context, c *method.Call) (any, error) {
	r, err := d.newLogReader(c)
	if err != nil {
		return nil, err
	}
	return r.list(ctx, logLimit(c), c.Bool("patch"))
}

func logLimit(c *method.Call) int {
	limit, _ := strconv.Atoi(c.Values["limit"]) // 0 if it is not given
	return cmp.Or(limit, defaultLogLength)
}

const defaultLogLength = 20

func (r logReader) list(ctx context.Context, limit int, withDiff bool) ([]method.Record, error) {
	since, e1 := r.indexOf("since", 0)
	until, e2 := r.indexOf("until", r.Span.Last)
	if err := cmp.Or(e1, e2); err != nil {
		return nil, err
	}
	return r.listBetween(ctx, since, until, limit, withDiff)
}

// listBetween follows the wanted guest, if there is one, back to its earlier VMIDs.
func (r logReader) listBetween(ctx context.Context, since, until uint64, limit int, withDiff bool) ([]method.Record, error) {
	records, user := []method.Record{}, actions.UserName(r.call.Values["user"])
	var renumbering *actions.Action
	for a, err := range r.Newest(ctx, since, r.mayKnow) {
		if err != nil {
			return nil, err
		}
		if renumbering != nil {
			break
		}
		if a.ID <= until && earlierVMID(a, r.vmid) != 0 {
			renumbering = a
		}
		if a.ID > until || user != "" && !isBy(a, user) {
			continue
		}
		record, err := r.describeAction(a, withDiff)
		if err != nil {
			return nil, err
		}
		if record != nil {
			records = append(records, record)
		}
		if len(records) == limit {
			return records, nil
		}
	}
	if renumbering == nil {
		return records, nil
	}
	r.vmid = earlierVMID(renumbering, r.vmid)
	r.wanted = filesOfGuest(r.vmid)
	older, err := r.listBetween(ctx, since, renumbering.ID-1, limit-len(records), withDiff)
	return append(records, older...), err
}

// isBy reports whether a user has done an action: in person, with a token, with sudo or su, or by running a job.
func isBy(a *actions.Action, user string) bool {
	isLogin := a.Login != "" && a.Login == strings.TrimSuffix(user, "@pam")
	isUser := func(name string) bool { return name == user || strings.HasPrefix(name, user+"!") }
	return isUser(a.User) || isUser(a.Login) || isLogin
}

// earlierVMID returns the VMID from which an action has renumbered a guest, or 0.
func earlierVMID(a *actions.Action, vmid uint32) uint32 {
	for _, f := range a.Files {
		now, _ := layout.GuestOf(f.Path)
		if was, wasGuest := layout.GuestOf(f.From); wasGuest && vmid != 0 && now.VMID == vmid && was.VMID != vmid {
			return was.VMID
		}
	}
	return 0
}

// action returns the action that the parameter "id" names. One that the caller may not see does not exist.
func (r logReader) action() (*actions.Action, method.Record, error) {
	id, err := strconv.ParseUint(strings.TrimPrefix(r.call.Values["id"], "+"), 10, 63)
	if err != nil {
		return nil, nil, method.BadParameter(map[string]string{"id": "expected a change number, as 'etcpve log' lists it"})
	}
	a, err := r.Find(id)
	var record method.Record
	if a != nil {
		record, err = r.describeAction(a, true)
	}
	if err == nil && record == nil {
		err = &method.Refusal{Status: http.StatusNotFound, Text: fmt.Sprintf("there is no change %d in the history", id)}
	}
	return a, record, outOfReach(err)
}

// diff shows one action, by default the latest, or all that has changed between two moments.
func (d domain) diff(ctx context.Context, c *method.Call) (any, error) {
	r, err := d.newLogReader(c)
	switch {
	case err != nil:
		return nil, err
	case c.Has("id") && (c.Has("from") || c.Has("to")):
		return nil, method.BadParameter(map[string]string{"id": "cannot be combined with 'from' and 'to'"})
	case c.Has("to") && !c.Has("from"):
		return nil, method.BadParameter(map[string]string{"to": "needs 'from'"})
	case c.Has("id"):
		_, record, err := r.action()
		return record, err
	case !c.Has("from"):
		latest, err := r.list(ctx, 1, true)
		return append(latest, method.Record{"files": []method.Record{}})[0], err
	}
	from, e1 := r.indexOf("from", 0)
	to, e2 := r.indexOf("to", r.Span.Last)
	if err := cmp.Or(e1, e2); err != nil {
		return nil, err
	}
	if from > to {
		return nil, method.BadParameter(map[string]string{"from": "must not be later than 'to'"})
	}
	files, err := r.Between(ctx, from, to, func(e journal.Edit) bool { return r.isOfThisGuest(e.Path, e.Index) })
	if err != nil {
		return nil, err
	}
	records, err := r.describeFiles(files, true)
	return method.Record{"from": int64(from), "to": int64(to), "files": slices.Clip(records)}, err
}
