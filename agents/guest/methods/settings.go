package methods

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/nextstart"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// changers are the privileges of which one lets a caller change settings at all.
var changers = map[layout.Kind][]string{
	layout.QEMU: {"VM.Config.Disk", "VM.Config.CDROM", "VM.Config.CPU", "VM.Config.Memory", "VM.Config.Network", "VM.Config.HWType", "VM.Config.Options", "VM.Config.Cloudinit"},
	layout.LXC:  {"VM.Config.Disk", "VM.Config.CPU", "VM.Config.Memory", "VM.Config.Network", "VM.Config.Options"},
}

// Changers is what a caller needs to change settings at all.
func Changers(kind layout.Kind) []method.Need { return method.OneOn("/vms/{vmid}", changers[kind]...) }

// settings are the methods that change configurations.
func (d Domain) settings() []method.Method {
	return []method.Method{
		{At: "PUT" + one + "/config", Tool: "{tool} set <vmid>", Text: "Change the configuration of a guest. The parameters are the keys of its configuration file.",
			Needs: Changers(d.Kind), Do: d.About(Set), TakesEmpty: true, HasPart: d.HasPart, Keys: d.taskKeys("config")},
	}
}

// mayChange reports whether the caller may change a setting of the guest, and so may see its secrets.
func (d Domain) mayChange(c *method.Call, key string) bool {
	g, err := d.on(c.Values["node"]).Load(VMIDOf(c, "vmid"))
	if err != nil {
		return false
	}
	isForRoot := strings.HasPrefix(key, "lxc") || key == "env" && !g.Main.Bool(d.Kind, "unprivileged")
	return !isForRoot && c.May(Changers(d.Kind)[0]) == nil && d.For(c, g).Authorizer().KeyPrivilege(key) == nil
}

// HasPart reports whether the guest of a call has an unknown part in its next settings.
func (d Domain) HasPart(c *method.Call, part string) bool {
	vmid, _ := layout.ParseVMID(c.Values["vmid"])
	tree := view.Of(d.Tree)
	g, found, err := tree.Locate(vmid)
	if err != nil || !found {
		return false // the method reports it
	}
	config, _, err := tree.Guest(g)
	return err == nil && slices.ContainsFunc(config.Unknowns(), func(u guest.Unknown) bool { return u.Text == part })
}

// Wanted are the parameters that give settings a value.
func (a *Asked) Wanted() map[string]string {
	all := map[string]string{}
	for key, value := range a.Params {
		if guest.Keys(a.Domain.Kind)[key] != nil && value != "" {
			all[key] = value
		}
	}
	return all
}

// BadSetting refuses a parameter for what a change of settings has against it.
func BadSetting(err error) error {
	if r, ok := errors.AsType[edit.Refusal](err); ok {
		return method.BadParameter(map[string]string{r.Key: r.Reason})
	}
	return err
}

// A change of settings, and what has to hold of the configuration when it is made.
type change struct {
	edit.Change
	allowed func(now *guest.Config) error
}

// Change checks a change of settings, and makes it a task.
func (a *Asked) Change(ctx context.Context) (ch change, err error) {
	a.Task = guestkit.TaskType(a.Domain.Kind, "config")
	if err := a.ForRoot("skiplock"); err != nil {
		return ch, err
	}
	unlocks := false
	if ch.Change, unlocks, err = a.Domain.Driver.Change(a.Params, a.Guest.Config); err != nil {
		return ch, BadSetting(err)
	}
	wanted, others := a.Wanted(), slices.Concat(schema.SplitList(a.Values["delete"]), schema.SplitList(a.Values["revert"]), ch.Empty)
	if len(wanted)+len(others) == 0 && !a.HadMasks {
		return ch, errors.New("no options specified")
	}
	if slices.Contains(ch.Delete, "lock") { // the web interface unlocks in this way
		if err := a.Files().RefuseStandby(ctx, a.Guest.VMID); err != nil {
			return ch, err
		}
	}
	if err := a.takeBack(&ch.Change); err != nil {
		return ch, BadSetting(err)
	}
	ch.allowed = func(now *guest.Config) error {
		if digest := a.Values["digest"]; digest != "" && digest != now.Digest {
			return job.ErrModified
		}
		if !a.Bool("skiplock") && !(unlocks && now.Main.Get("lock") == a.Guest.Main.Get("lock")) {
			if err := guestkit.CheckLock(now); err != nil {
				return err
			}
		}
		return BadSetting(ch.Check(now))
	}
	if err := ch.allowed(a.Guest.Config); err != nil {
		return ch, err
	}
	return ch, a.authorizeChange(&ch.Change)
}

// takeBack gives a change the values that its reverted keys have in effect.
func (a *Asked) takeBack(ch *edit.Change) error {
	waiting := a.Domain.on(a.Node).Waiting(a.Guest)
	ch.Revert = nextstart.WithBootDevices(a.Guest.Config, ch.Revert, waiting)
	return ch.TakeBack(waiting, a.Files().CloudDrive(a.Guest.VMID))
}

// Set changes settings, and answers when it is done. What only the node of the guest can
// do is a task: volumes are to be made or given up, or the node is to be asked.
func Set(ctx context.Context, a *Asked) (any, error) {
	ch, err := a.Change(ctx)
	if err != nil {
		return nil, err
	}
	a.report()
	keys := append(ch.Change.Set.Keys(), ch.Delete...)
	if ch.concernsNode(a.Domain.Kind) {
		if err = a.Finish(ctx); err != nil { // of whose error only the text comes back
			if failed := a.Files().HotplugErrors(a.Guest.VMID, keys); failed != nil && failed.Error() == err.Error() {
				err = failed
			}
		}
	} else if err = a.save(ctx, ch); err == nil && a.Runs(ctx) {
		err = a.Files().AwaitApplied(ctx, a.Guest.VMID, keys)
	}
	if failed, ok := errors.AsType[conf.HotplugErrors](err); ok && a.Line == nil { // a tool prints the report as it is
		for key, report := range failed {
			failed[key] = "hotplug problem - " + report
		}
		return nil, method.BadParameter(failed)
	}
	return nil, err
}

// concernsNode reports whether a change is about volumes, or depends on what the node has.
func (ch change) concernsNode(kind layout.Kind) bool {
	return slices.ContainsFunc(append(ch.Set.Keys(), ch.Delete...), func(key string) bool {
		return guest.IsVolume(kind, key) || guestkit.IsBareVolume(key) || key == "ostype" || key == "hookscript"
	})
}

// save changes a configuration, if that is allowed at that moment.
func (a *Asked) save(ctx context.Context, ch change) error {
	text, _ := a.Domain.Tree.ReadFile(datacenter.File) // without it the defaults hold
	ch.Complete(datacenter.Parse(string(text)))
	var warnings []string
	err := a.Files().Edit(ctx, a.Guest.VMID, func(now *guest.Config) (err error) {
		if err = ch.allowed(now); err == nil {
			warnings, err = ch.Apply(now, func(_, _ string) error { return nil })
		}
		return err
	})
	for _, w := range warnings {
		a.Warnf("%s", w)
	}
	return err
}

// Files are the configurations of the guest's node.
func (a *Asked) Files() conf.Files {
	return conf.Files{Tree: a.Domain.Tree, Node: a.Node, Kind: a.Domain.Kind}
}

// report says what is being set, as a log would, to who waits.
func (a *Asked) report() {
	if a.Line == nil || a.Domain.Kind == layout.LXC { // pct set prints nothing
		return
	}
	var words []string
	for _, key := range slices.Sorted(maps.Keys(a.Values)) {
		value := a.Values[key]
		if key == "cipassword" {
			value = "<hidden>"
		}
		if !slices.Contains([]string{"digest", "node", "skiplock", "vmid"}, key) {
			words = append(words, "-"+key+" "+value)
		}
	}
	a.Line(fmt.Sprintf("update %s: %s", a.Name(), strings.Join(words, " ")))
}
