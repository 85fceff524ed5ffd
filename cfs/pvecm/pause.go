package pvecm

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/section"
)

// pausedWithin is for how long the master of high availability is awaited, which looks
// every ten seconds.
const pausedWithin = time.Minute

// services returns the states of those that high availability has on a node, by id.
func (p mountedTree) services(node string) (map[string]string, error) {
	text, err := p.mount.ReadFile(resources.StatusFile)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 {
		return nil, nil
	}
	var status resources.Status
	if err == nil {
		status, err = resources.ParseStatus(string(text))
	}
	if err != nil {
		return nil, fmt.Errorf("ha/manager_status: %w", err)
	}
	found := map[string]string{}
	for id, s := range status.Services {
		if s.Node == node || s.Target == node {
			found[id] = s.State
		}
	}
	return found, nil
}

// pausedFile keeps the commands that pause returns until a rename is complete, one on each line.
func pausedFile(node string) string { return "priv/after-rename-of-" + node }

// pause has high availability ignore what it has on a node that is to be renamed: its master
// would take the node for lost, and start elsewhere what may still run there. It returns the
// commands that give everything back, for the time after, also those of an interrupted run.
func (p mountedTree) pause(node string) (after []string, err error) {
	earlier, err := p.mount.ReadFile(pausedFile(node))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	after = strings.FieldsFunc(string(earlier), func(r rune) bool { return r == '\n' })
	services, err := p.services(node)
	if err != nil || len(services) == 0 {
		return after, err
	}
	for id, state := range services {
		if !slices.Contains([]string{"started", "stopped", "request_stop", "request_start", "freeze", "error", "ignored"}, state) {
			return nil, fmt.Errorf("high availability is about to start %s of node %s on another node (%s): wait until that has finished", id, node, state)
		}
	}
	text, err := p.mount.ReadFile("ha/resources.cfg")
	if err != nil {
		return nil, err
	}
	d := section.ParseDocument(string(text), "")
	for _, id := range slices.Sorted(maps.Keys(services)) {
		_, name, _ := strings.Cut(id, ":")
		s, known := d.Section(name)
		if !known {
			continue // the master forgets it as well
		}
		state := "started"
		if i := slices.IndexFunc(s.Entries, func(e section.Entry) bool { return e.Key == "state" }); i >= 0 {
			state = s.Entries[i].Value
		}
		if state == "ignored" {
			continue
		}
		if err := d.Set(name, "state", "ignored"); err != nil {
			return nil, err
		}
		command := "ha-manager set " + id + " --state "
		after = slices.DeleteFunc(after, func(line string) bool { return strings.HasPrefix(line, command) })
		after = append(after, command+state)
	}
	if len(after) > 0 {
		if err := p.mount.Save(pausedFile(node), []byte(strings.Join(after, "\n")+"\n")); err != nil {
			return nil, err
		}
		if err := p.mount.SaveOver("ha/resources.cfg", text, []byte(d.String())); err != nil {
			return nil, err
		}
		p.say("high availability ignores the resources on node %s during the rename", node)
	}
	for deadline := time.Now().Add(pausedWithin); len(services) > 0; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			return nil, fmt.Errorf("the HA master does not confirm the change: see 'ha-manager status'. Afterwards, run: %s", strings.Join(after, "; "))
		}
		if services, err = p.services(node); err != nil {
			return nil, err
		}
	}
	return after, nil
}
