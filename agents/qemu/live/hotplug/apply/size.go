package apply

import (
	"context"
	"fmt"
	"slices"

	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/machine/cmdline"
)

func (m Machine) changeBalloon(ctx context.Context, c hotplug.Action) (bool, error) {
	return true, m.Balloon(ctx, c.MiB)
}

// Balloon asks the guest to get by with so much memory.
func (m Machine) Balloon(ctx context.Context, mib int) error {
	return m.QMP(ctx, "balloon", map[string]any{"value": int64(mib) << 20}, nil)
}

// A part is one of a row of numbered devices that make a machine larger.
type part struct {
	device  map[string]any
	backend map[string]any // the object it stands on; nil if none
}

func (p part) id() string { return p.device["id"].(string) }

func (m Machine) changeCPUs(ctx context.Context, c hotplug.Action) (bool, error) {
	g, facts, err := m.With(ctx, c.Key)
	if err != nil {
		return false, err
	}
	cpus, err := cmdline.CPUsOf(g, facts)
	if err != nil {
		return false, err
	}
	var parts []part
	for _, d := range cpus {
		parts = append(parts, part{device: d.Arguments()})
	}
	return m.resize(ctx, "cpu", parts)
}

func (m Machine) changeMemory(ctx context.Context, c hotplug.Action) (bool, error) {
	g, facts, err := m.With(ctx, c.Key)
	if err != nil {
		return false, err
	}
	dimms, err := cmdline.DIMMsOf(g, facts)
	if err != nil {
		return false, err
	}
	var parts []part
	for _, d := range dimms {
		backend := d.Backend.Arguments()
		backend["qom-type"] = backend["driver"]
		delete(backend, "driver")
		backend["size"] = d.Bytes
		parts = append(parts, part{d.Device.Arguments(), backend})
	}
	if done, err := m.resize(ctx, "dimm", parts); err != nil || !done {
		return false, err
	}
	return true, m.deleteBackends(ctx, len(parts))
}

// deleteBackends frees the memory of all DIMMs from a number on. The guest may have released them
// long after it was asked to.
func (m Machine) deleteBackends(ctx context.Context, first int) error {
	var objects []struct{ Name string }
	if err := m.QMP(ctx, "qom-list", map[string]any{"path": "/objects"}, &objects); err != nil {
		return err
	}
	for _, o := range objects {
		if n, ok := cmdline.Index(o.Name, "mem-dimm"); ok && n >= first {
			if err := m.try(ctx, "object-del", byID("%s", o.Name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// resize plugs the parts that are missing, or asks the guest to release those
// beyond the wanted ones, the last first.
func (m Machine) resize(ctx context.Context, series string, wanted []part) (bool, error) {
	devices, err := m.devices(ctx)
	if err != nil {
		return false, err
	}
	keep, undo := map[string]bool{}, undoer{Machine: m}
	for _, p := range wanted {
		keep[p.id()] = true
		if !devices[p.id()] {
			undo.plugPart(ctx, p)
		}
	}
	if err := undo.back(ctx); err != nil {
		return false, err
	}
	var beyond []int
	for id := range devices {
		if n, ok := cmdline.Index(id, series); ok && !keep[id] {
			beyond = append(beyond, n)
		}
	}
	slices.Sort(beyond)
	for _, n := range slices.Backward(beyond) {
		id := fmt.Sprintf("%s%d", series, n)
		if gone, err := m.unplug(ctx, id); err != nil || !gone {
			return false, err
		}
		if err := m.try(ctx, "object-del", byID("mem-%s", id)); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (u *undoer) plugPart(ctx context.Context, p part) {
	if p.backend != nil {
		own := map[string]any{"id": p.backend["id"]}
		u.also(func() error { return u.try(ctx, "object-del", own) }) // left by an agent before
		u.run(ctx, "object-add", p.backend, "object-del", own)
	}
	u.plug(ctx, p.device)
}
