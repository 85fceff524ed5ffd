package methods

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A change sets keys of one section of ceph/cluster.cfg. An empty value removes a key.
type change struct {
	Type, Name string
	Set        map[string]string
	Creates    bool
	Destroys   bool // the section is deleted once its object is gone
	// Defaults are the keys of Set that the caller has not given. Their lines are deleted once the
	// object exists, so that the agent does not enforce them.
	Defaults []string `json:",omitempty"`

	// What it has replaced, filled in when it is saved.
	Old   map[string]string `json:",omitempty"`
	Added bool              `json:",omitempty"`
}

// An edit is what a method has saved and its task follows.
type edit struct {
	Changes  []change
	Patience time.Duration `json:",omitempty"` // default defaultPatience
	Forced   bool          `json:",omitempty"` // the method has destroyed the object, whatever the agent objects

	// What is removed afterwards.
	Storages       []string `json:",omitempty"`
	ErasureProfile string   `json:",omitempty"`
}

const (
	defaultPatience = 10 * time.Minute
	// recoveryPatience is for steps that wait until Ceph has moved data.
	recoveryPatience = 48 * time.Hour
	statusInterval   = 200 * time.Millisecond
)

var errUnmanaged = errors.New("pveceph configuration not initialized - " + cephcluster.File + " has no section 'cluster: ceph'; run 'pveceph init'")

// editFile saves a new content of ceph/cluster.cfg, if the rules of the file accept it.
func (d domain) editFile(ctx context.Context, change func(content string) (string, error)) error {
	if err := d.Tree.MkdirAll(filepath.Dir(cephcluster.File)); err != nil {
		return err
	}
	return d.Tree.Edit(ctx, cephcluster.File, func(before string) (string, error) {
		after, err := change(before)
		if err != nil {
			return "", err
		}
		refused, _ := cephcluster.Check(after)
		if refused = append(refused, cephcluster.CheckChange(before, after)...); len(refused) > 0 {
			return "", &refused[0]
		}
		return after, nil
	})
}

// save applies the changes that derive makes from the current file.
func (d domain) save(ctx context.Context, derive func(*cephcluster.Config) ([]change, error)) (changes []change, err error) {
	err = d.editFile(ctx, func(content string) (_ string, err error) {
		config := cephcluster.Parse(content)
		if changes, err = derive(config); err != nil {
			return "", err
		}
		for i := range changes {
			if config.Cluster == nil && changes[i].Type != cephcluster.TypeCluster {
				return "", errUnmanaged
			}
			if content, err = changes[i].apply(content); err != nil {
				return "", err
			}
		}
		return content, nil
	})
	return changes, err
}

// saveAndFollow saves changes and starts the task that waits for their effect.
func (d domain) saveAndFollow(ctx context.Context, c *method.Call, kind, id string, e edit, derive func(*cephcluster.Config) ([]change, error)) (_ any, err error) {
	if e.Changes, err = d.save(ctx, derive); err != nil {
		return nil, err
	}
	return d.startFollowing(ctx, c, kind, id, e)
}

func (d domain) startFollowing(ctx context.Context, c *method.Call, kind, id string, e edit) (any, error) {
	encoded, err := json.Marshal(e)
	if err != nil {
		return nil, err
	}
	upid, err := d.startTask(ctx, c, kind, id, map[string]string{"edit": string(encoded)})
	if err != nil && c.Line == nil { // there is no task that could take the edit back
		err = fmt.Errorf("%w; the change stays in %s", err, cephcluster.File)
	}
	return upid, err
}

func valuesOf(content, kind, name string) map[string]string {
	values := map[string]string{}
	for _, s := range cephcluster.Settings(content, kind, name) {
		values[s.Key] = s.Value
	}
	return values
}

func setValues(content, kind, name string, values map[string]string) (string, error) {
	var settings []cephcluster.Setting
	for _, key := range slices.Sorted(maps.Keys(values)) {
		settings = append(settings, cephcluster.Setting{Key: key, Value: values[key]})
	}
	return cephcluster.Set(content, kind, name, settings...)
}

func (c change) hasSectionIn(content string) bool {
	return cephcluster.Remove(content, c.Type, c.Name) != content
}

func (c *change) apply(content string) (string, error) {
	old := valuesOf(content, c.Type, c.Name)
	c.Added, c.Old = !c.hasSectionIn(content), map[string]string{}
	for key := range c.Set {
		c.Old[key] = old[key]
	}
	return setValues(content, c.Type, c.Name, c.Set)
}

// undo takes a change back, except for keys that somebody has changed since. The section of a
// new object stays if that has come into being.
func (c change) undo(content string, item cephcluster.Item) (string, error) {
	now := valuesOf(content, c.Type, c.Name)
	if c.Added && c.Type != cephcluster.TypeNode {
		if c.Creates && (item.Number >= 0 || now["uuid"] != "") {
			return content, nil
		}
		return cephcluster.Remove(content, c.Type, c.Name), nil
	}
	restored := maps.Clone(c.Old)
	maps.DeleteFunc(restored, func(key, _ string) bool { return now[key] != c.Set[key] })
	if len(restored) == 0 {
		return content, nil
	}
	return setValues(content, c.Type, c.Name, restored)
}

// undo takes changes back that have failed, so that they do not take effect at some later time.
func (d domain) undo(ctx context.Context, changes []change, status cephcluster.Status) error {
	return d.editFile(ctx, func(content string) (_ string, err error) {
		for _, c := range slices.Backward(changes) {
			item, reported := status.Item(c.Type, c.Name)
			if !reported {
				item.Number = -1
			}
			if item.State == cephcluster.Destroyed {
				content = cephcluster.Remove(content, c.Type, c.Name)
			} else if content, err = c.undo(content, item); err != nil {
				return "", err
			}
		}
		return content, nil
	})
}

// readStatus returns the file and the agents' report, which has no items unless it is about that content.
func (d domain) readStatus() (content string, status cephcluster.Status, err error) {
	document, e1 := d.view().Text(".status/" + cephcluster.File)
	content, e2 := d.view().Text(cephcluster.File)
	if status = cephcluster.ParseStatus(document); status.Digest != layout.Digest(content) {
		status.Items = nil
	}
	return content, status, errors.Join(e1, e2)
}

// progress returns what an edit still waits for, which is nothing once it has taken effect.
func (e edit) progress(content string, status cephcluster.Status) (waiting []string, failure error) {
	for _, c := range e.Changes {
		subject, goal := c.Type+" "+c.Name, cephcluster.Applied
		if c.Destroys {
			goal = cephcluster.Destroyed
		}
		switch item, reported := status.Item(c.Type, c.Name); {
		case !c.hasSectionIn(content):
			return nil, fmt.Errorf("%s: the section was deleted from %s", subject, cephcluster.File)
		case !reported:
			waiting = append(waiting, subject+": waiting for the Ceph agent")
		case item.State == cephcluster.Failed && !e.Forced:
			return nil, fmt.Errorf("%s: %s", subject, item.Reason)
		case item.State != goal:
			waiting = append(waiting, subject+": "+cmp.Or(item.Reason, item.State))
		}
	}
	return waiting, nil
}

// follow is the task of an edit. It waits until the agents have applied it, and undoes it if they fail.
func (d domain) follow(ctx context.Context, r task.Request, log *task.Log) error {
	var e edit
	if err := json.Unmarshal([]byte(r.Params["edit"]), &e); err != nil {
		return fmt.Errorf("edit: %w", err)
	}
	patience := cmp.Or(e.Patience, defaultPatience)
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("timeout after %s", patience))
	defer cancel()
	for logged := map[string]bool{}; ; {
		content, status, err := d.readStatus()
		if err != nil {
			return err
		}
		waiting, failure := e.progress(content, status)
		if failure != nil {
			err := d.undo(ctx, e.Changes, status)
			d.warnOfKeptSections(e.Changes, log)
			return errors.Join(failure, err)
		} else if len(waiting) == 0 {
			return d.finish(ctx, e, status, log)
		}
		for _, line := range waiting {
			if !logged[line] {
				logged[line] = true
				log.Printf("%s", line)
			}
		}
		if wait.Sleep(ctx, statusInterval) != nil {
			return fmt.Errorf("%w: %s; the change stays in %s, and the agent keeps trying", context.Cause(ctx), waiting[0], cephcluster.File)
		}
	}
}

// warnOfKeptSections names the sections that a failed edit has added and could not take back.
func (d domain) warnOfKeptSections(changes []change, log *task.Log) {
	content, _ := d.view().Text(cephcluster.File) // undo reports a file that cannot be read
	for _, c := range changes {
		if c.Creates && c.hasSectionIn(content) {
			log.Warnf("the section '%s: %s' stays in %s, and the agent keeps trying", c.Type, c.Name, cephcluster.File)
		}
	}
}

// withoutDefaults deletes the lines of Defaults, except those that somebody has changed since.
func (c change) withoutDefaults(content string) (string, error) {
	now, deleted := valuesOf(content, c.Type, c.Name), map[string]string{}
	for _, key := range c.Defaults {
		if now[key] == c.Set[key] {
			deleted[key] = ""
		}
	}
	if len(deleted) == 0 {
		return content, nil
	}
	return setValues(content, c.Type, c.Name, deleted)
}

// overridable are the keys whose settings Ceph's own commands or pvesm can change too.
var overridable = append([]string{"crush_rule", "class", "state", "storage", "data-pool", "disk"}, cephcluster.PoolSettings...)

// noteLines records which lines an API call has written, so that the agent does not enforce them against a later command.
func (d domain) noteLines(ctx context.Context, changes []change) error {
	for _, c := range changes {
		for _, key := range overridable {
			if value := c.Set[key]; value == "" || value == c.Old[key] || c.Destroys || slices.Contains(c.Defaults, key) {
				continue
			}
			record := plan.NoteWrittenByAPI(c.Type, c.Name, key, c.Set[key])
			if err := d.command(ctx, record.Prefix, record.Args); err != nil {
				return err
			}
		}
	}
	return nil
}

// finish deletes the sections and storages of destroyed objects, and the default lines of new ones.
func (d domain) finish(ctx context.Context, e edit, status cephcluster.Status, log *task.Log) error {
	for _, c := range e.Changes {
		item, _ := status.Item(c.Type, c.Name)
		log.Printf("%s: %s", item.Subject(), item.State)
		if c.Creates && item.Reason != "" {
			log.Warnf("%s", item.Reason)
		}
		if c.Type == cephcluster.TypeOSD && !c.Destroys {
			log.Printf("%s is osd.%d", c.Name, item.Number)
		}
	}
	err := d.editFile(ctx, func(content string) (_ string, err error) {
		for _, c := range e.Changes {
			if c.Destroys {
				content = cephcluster.Remove(content, c.Type, c.Name)
			} else if content, err = c.withoutDefaults(content); err != nil {
				return "", err
			}
		}
		return content, nil
	})
	if err := d.noteLines(ctx, d.withSiblings(e.Changes)); err != nil {
		log.Warnf("the agent will enforce the new lines against the ceph command: %v", err)
	}
	if e.ErasureProfile != "" {
		if err := d.command(ctx, "osd erasure-code-profile rm", client.Args{"name": e.ErasureProfile}); err != nil {
			log.Printf("erasure code profile %s stays: %v", e.ErasureProfile, err)
		}
	}
	return errors.Join(err, d.removeStorages(ctx, e.Storages))
}

// storagesOn returns the storages of a type that use this Ceph cluster and have a value for a key.
func (d domain) storagesOn(kind, key, value, preset string) (ids []string, err error) {
	all, err := d.view().Storages()
	if err != nil {
		return nil, err
	}
	for _, s := range all.Sections {
		own, _ := s.Get(key)
		if _, external := s.Get("monhost"); s.Type == kind && !external && cmp.Or(own, preset) == value {
			ids = append(ids, s.ID)
		}
	}
	return ids, nil
}

// mayAllocate refuses a caller who may not add or remove these storages.
func mayAllocate(c *method.Call, storages ...string) error {
	for _, id := range storages {
		if err := c.May(method.On("/storage/"+id, "Datastore.Allocate")[0]); err != nil {
			return err
		}
	}
	return nil
}

// requireNewStorage refuses to add a storage that exists or that the caller may not add.
func (d domain) requireNewStorage(c *method.Call, id string) error {
	if err := c.May(method.On("/storage", "Datastore.Allocate")[0]); err != nil {
		return err
	}
	all, err := d.view().Storages()
	if err != nil {
		return err
	}
	if _, exists := all.Section(id); exists {
		return fmt.Errorf("storage '%s' already exists", id)
	}
	return nil
}

func (d domain) removeStorages(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	all, err := d.view().Storages()
	if err != nil {
		return err
	}
	for _, id := range ids {
		if _, exists := all.Section(id); exists { // the agent removes those that it has added
			_, e := d.Use(ctx, "DELETE", "/storage/"+id, &method.Call{Caller: method.Administrator, Rights: method.All{}, Values: schema.Values{}})
			err = errors.Join(err, e)
		}
	}
	return err
}
