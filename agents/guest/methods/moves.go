package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/move"
	"etcpve/agents/guest/placement"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/noeffect"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// moves are the methods that move guests to other nodes.
func (d Domain) moves() []method.Method {
	needs := method.On("/vms/{vmid}", "VM.Migrate")
	return []method.Method{
		{At: "GET" + one + "/migrate", Text: "Check whether a guest can be migrated, and list the obstacles.", Needs: needs, Do: d.About(conditions),
			Keys: schema.Keys{"target": method.Node().Help("The target node to check.")}},
		{At: "POST" + one + "/migrate", Tool: "{tool} migrate <vmid> <target>", Text: "Migrate a guest to another node, including its local disks. The task runs on the source node.",
			Needs: needs, Do: d.Task("migrate", Unlocked, leave), Keys: d.taskKeys("migrate")},
		d.placing(),
		d.discarding(),
	}
}

// nodes are the names of all nodes, in order.
func (d Domain) nodes() (names []string, err error) {
	entries, err := d.Tree.ReadDir("nodes")
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func leave(ctx context.Context, a *Asked) error {
	a.Task = guestkit.TaskType(a.Domain.Kind, "migrate")
	target := a.Values["target"]
	if target == a.Node {
		return method.BadParameter(map[string]string{"target": "target is local node."})
	}
	nodes, err := a.Domain.nodes()
	if err == nil && !slices.Contains(nodes, target) {
		err = fmt.Errorf("no such cluster node '%s'", target)
	}
	if err != nil {
		return err
	}
	if err := Offline(ctx, a); err != nil {
		return err
	}
	if to := a.Values["target-storage"]; to != "" { // as containers call it
		a.Values["targetstorage"], a.Params["targetstorage"] = to, to
	}
	if err := a.mayUse(a.Values["targetstorage"]); err != nil {
		return err
	}
	err = a.LeaveToHA(MigrateByHA, map[string]string{"target": target})
	if a.Task == MigrateByHA && a.Bool(tasks.SkipConfigCheck) {
		a.Warnf("%s has no effect: %s", tasks.SkipConfigCheck, noeffect.HAChecksConfig)
	}
	return err
}

// Offline refuses a guest that runs, unless it may be moved while it does.
func Offline(ctx context.Context, a *Asked) error {
	if a.Bool("online") || a.Bool("restart") || !a.Runs(ctx) {
		return nil
	}
	if a.Domain.Kind == layout.LXC {
		return errors.New("can't migrate running container without --restart")
	}
	return errors.New("can't migrate running VM without --online")
}

// mayUse judges where the disks of a guest go: other storages are a change of it.
func (a *Asked) mayUse(mapping string) error {
	if mapping == "" || mapping == "1" {
		return nil
	}
	to, err := move.Mapping("targetstorage", mapping)
	if err != nil {
		return method.BadParameter(map[string]string{"targetstorage": err.Error()})
	}
	j := a.Authorizer()
	if err := j.Has(false, "VM.Config.Disk"); err != nil {
		return err
	}
	storages := move.MappingTargets(mapping) // unused disks, snapshots and saved memory go there too
	for _, v := range guest.Volumes(a.Domain.Kind, a.Guest.Main) {
		if id, _, ok := v.Storage(); ok {
			storages = append(storages, to(id))
		}
	}
	for _, id := range storages {
		if err := j.Space(id); err != nil {
			return err
		}
	}
	return nil
}

// A use is a storage that a guest has volumes on.
type use struct {
	id     string
	config *storage.Config // nil if the guest's node has no such storage
}

// uses are the storages that a section needs, each once.
func (a *Asked) uses(s *guest.Section) (all []use) {
	storages := a.Authorizer().Storages
	for _, v := range guest.Volumes(a.Domain.Kind, s) {
		id, _, ok := v.Storage()
		if !ok || slices.ContainsFunc(all, func(u use) bool { return u.id == id }) {
			continue
		}
		u := use{id: id}
		if c, _, err := storages.Find(id); err == nil {
			u.config = c
		}
		all = append(all, u)
	}
	return all
}

// reach says which nodes see all volumes of a guest.
func (a *Asked) reach(s *guest.Section) ([]string, error) {
	nodes, err := a.Domain.nodes()
	uses := a.uses(s)
	return append([]string{}, slices.DeleteFunc(nodes, func(node string) bool {
		return slices.ContainsFunc(uses, func(u use) bool {
			return u.config == nil || !u.config.OnNode(node) || !u.config.Shared() && node != a.Node
		})
	})...), err
}

func (a *Asked) readNeeds() (placement.Needs, error) {
	return placement.ReadNeeds(view.Of(a.Domain.Tree), layout.Guest{VMID: a.Guest.VMID, Node: a.Node, Kind: a.Domain.Kind})
}

// conditions says what stands against a move.
func conditions(ctx context.Context, a *Asked) (any, error) {
	if err := Unlocked(ctx, a); err != nil {
		return nil, err
	}
	if err := a.Domain.requireOnline(a.Node); err != nil {
		return nil, err
	}
	all, err := a.Domain.nodes()
	if err != nil {
		return nil, err
	}
	needs, err := a.readNeeds()
	if err != nil {
		return nil, err
	}
	rules, err := placement.ReadHARules(view.Of(a.Domain.Tree), layout.Guest{VMID: a.Guest.VMID, Node: a.Node, Kind: a.Domain.Kind}, all)
	if err != nil {
		return nil, err
	}
	needs.CDImages, needs.SnapshotCDs, needs.Mappings = nil, nil, nil // clients expect them among the local disks and resources
	allowed, refused := []string{}, method.Record{}
	for _, node := range slices.DeleteFunc(all, func(node string) bool { return node == a.Node }) {
		if reasons := a.reasonsAgainst(ctx, node, needs, rules.Blockers[node]); reasons != nil {
			refused[node] = reasons
		} else {
			allowed = append(allowed, node)
		}
	}
	answer := method.Record{
		"running": method.Flag(a.Runs(ctx)), "allowed_nodes": allowed, "not_allowed_nodes": refused,
		"local_disks": a.localDisks(), "local_resources": append([]string{}, a.Domain.Driver.Devices(a.Guest.Config)...),
		"mapped-resources": []string{}, "mapped-resource-info": method.Record{}, "has-dbus-vmstate": method.Flag(a.Domain.Kind == layout.QEMU),
	}
	if len(rules.Companions) > 0 {
		answer["dependent-ha-resources"] = rules.Companions
	}
	if a.Domain.Kind == layout.LXC { // whose method is published with other names
		answer["allowed-nodes"], answer["not-allowed-nodes"] = allowed, refused
	}
	return answer, nil
}

// reasonsAgainst returns why a guest cannot move to a node, or nil.
func (a *Asked) reasonsAgainst(ctx context.Context, node string, needs placement.Needs, blockers []placement.Blocker) method.Record {
	v := placement.Check(needs, node, placement.ReadNode(a.Domain.Tree, node, sample.Node{}), placement.Migration)
	isOlder := slices.Contains(needs.OlderNodes, node)
	cannotRun := v.Obstacles != nil && a.Runs(ctx) // a stopped guest needs no bridge to move
	if v.MissingStorages == nil && blockers == nil && !isOlder && !cannotRun {
		return nil
	}
	reasons := method.Record{"unavailable_storages": append([]string{}, v.MissingStorages...)}
	if isOlder {
		reasons["guest-identity-unsupported"] = method.Record{"version": "9.1.0", "required-version": "9.3.0"} // as such releases report their API
	}
	var blocking []method.Record
	for _, b := range blockers {
		blocking = append(blocking, method.Record{"sid": b.SID, "cause": string(b.Cause)})
	}
	if blocking != nil {
		reasons["blocking-ha-resources"], v.Obstacles = blocking, append(v.Obstacles, "is excluded by an HA rule")
	}
	reasons["obstacles"] = v.Obstacles
	return reasons
}

// localDisks are the volumes that only the node of a guest has.
func (a *Asked) localDisks() []method.Record {
	storages, disks := a.Authorizer().Storages, []method.Record{}
	volumes := guest.Volumes(a.Domain.Kind, a.Guest.Main)
	for _, key := range a.Guest.Main.Series("unused") {
		volumes = append(volumes, guest.Volume{Kind: a.Domain.Kind, Key: key, Bus: "unused", Volume: guest.BareVolume(a.Guest.Main.Get(key))})
	}
	for _, v := range volumes {
		id, _, ok := v.Storage()
		if !ok {
			continue
		}
		if c, _, err := storages.Find(id); err == nil && c.Shared() {
			continue
		}
		size, _ := schema.ParseSize(v.Options["size"]) // 0 if it is not known
		disks = append(disks, method.Record{"volid": v.Volume, "size": size, "cdrom": method.Flag(v.IsCDROM()), "is_unused": method.Flag(v.Bus == "unused"), "drivename": v.Key})
	}
	return disks
}

// MoveDisk needs space where the disk goes, and the other guest if it goes to one.
func MoveDisk(_ context.Context, a *Asked) error {
	id, other := a.Values["storage"], a.Values["target-vmid"]
	refuse := func(text string) error {
		return method.BadParameter(map[string]string{"target-vmid": text, "storage": text})
	}
	switch {
	case id != "" && other != "":
		return refuse("either set 'storage' or 'target-vmid', but not both")
	case id == "" && other == "":
		return refuse("both 'storage' and 'target-vmid' missing, either needs to be set")
	}
	own, err := a.StorageOf(a.Values["disk"])
	if err != nil {
		return err
	}
	j := a.Authorizer()
	if other == "" {
		return cmp.Or(j.Space(id), a.movesSomewhere(own, id))
	}
	if j.VMID = VMIDOf(a.Call, "target-vmid"); j.VMID == a.Guest.VMID {
		return method.BadParameter(map[string]string{"target-vmid": "must be different than source VMID to reassign disk"})
	}
	// An unused volume is not parsed here. It has no path and no options.
	disk, _ := guest.ParseVolume(j.Kind, a.Values["disk"], a.Guest.Main.Get(a.Values["disk"]))
	if err := j.Disk(disk); err != nil {
		return err
	}
	return j.Space(own)
}

// movesSomewhere refuses the move of a disk to where it is. Clients look for this in the answer, not in a task.
func (a *Asked) movesSomewhere(from, to string) error {
	key := a.Values["disk"]
	v, err := guest.ParseVolume(a.Domain.Kind, key, a.Guest.Main.Get(key))
	if err != nil || from != to {
		return nil // the task knows what is wrong with a disk
	}
	if now, err := a.Authorizer().Storages.Format(v.Volume); err == nil && cmp.Or(a.Values["format"], now) == now {
		return errors.New("you can't move to the same storage with same format")
	}
	return nil
}
