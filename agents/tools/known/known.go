// Package known lists nodes, guests, storages, volumes, users and other objects for shell
// completion. It selects the list by a parameter's format, so a new command needs no code here. Read
// errors give an empty list.
package known

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/storage"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// listWait is how long somebody who has pressed a key may wait for a storage.
const listWait = 3 * time.Second

// maxNamed is how many guests are shown with their names, each of which is a file to read.
const maxNamed = 200

// A Cluster is what there is, as a node sees it.
type Cluster struct{ storage.Catalog }

// Values lists what a value can be, nil if that is not for the cluster to say.
func (c Cluster) Values(ctx context.Context, b cli.Blank) []cli.Candidate {
	switch {
	case b.Name == "snapname" || b.Name == "snapshot":
		return c.ofGuest(b, func(g *guest.Config) (all []cli.Candidate) {
			for _, name := range slices.Sorted(maps.Keys(g.Snapshots)) {
				all = append(all, cli.Candidate{Word: name, Meaning: g.Snapshots[name].Get("description")})
			}
			return all
		})
	case b.Command == "edit" && b.Name == "file":
		return append(c.guests(b), c.paths(b.Typed)...)
	case b.Name == "disk":
		return c.ofGuest(b, func(g *guest.Config) (all []cli.Candidate) {
			for _, v := range guest.Volumes(g.Kind, g.Main) {
				all = append(all, cli.Candidate{Word: v.Key, Meaning: v.Volume})
			}
			return all
		})
	case b.Name == "delete" && b.Given["vmid"] != "":
		return c.ofGuest(b, func(g *guest.Config) []cli.Candidate { return plain(g.Main.Keys()) })
	}
	switch b.Format {
	case "pve-node", "pve-ha-node":
		return c.nodes()
	case "pve-vmid":
		return c.guests(b)
	case "pve-ha-resource-or-vm-id", "pve-ha-resource-id":
		return c.resources()
	case "pve-storage-id":
		return c.storages("")
	case "pve-volume-id", "pve-volume-id-or-absolute-path", "pve-volume-id-or-qm-path":
		return c.volumes(ctx, b)
	}
	return c.people(b)
}

func plain(words []string) (all []cli.Candidate) {
	for _, word := range words {
		all = append(all, cli.Candidate{Word: word})
	}
	return all
}

func (c Cluster) nodes() (all []cli.Candidate) {
	entries, _ := c.Tree.ReadDir("nodes")
	for _, e := range entries {
		all = append(all, cli.Candidate{Word: e.Name()})
	}
	return all
}

// paths are the files and directories of the tree in the directory that is typed so far.
func (c Cluster) paths(typed string) (all []cli.Candidate) {
	prefix, _ := filepath.Split(typed)
	dir := strings.TrimPrefix(filepath.Clean("/"+strings.TrimPrefix(prefix, c.Tree.Dir())), "/")
	entries, _ := c.Tree.ReadDir(dir)
	for _, e := range entries {
		info, err := c.Tree.Stat(filepath.Join(dir, e.Name()))
		switch {
		case err != nil || strings.HasPrefix(e.Name(), "."):
		case info.IsDir():
			all = append(all, cli.Candidate{Word: prefix + e.Name() + "/"})
		default:
			all = append(all, cli.Candidate{Word: prefix + e.Name()})
		}
	}
	return all
}

// guests are those there are, or the next free VMID for a new one.
func (c Cluster) guests(b cli.Blank) (all []cli.Candidate) {
	guests, _ := guestkit.All(c.Tree)
	slices.SortFunc(guests, func(a, b layout.Guest) int { return cmp.Compare(a.VMID, b.VMID) })
	if b.Name == "newid" || slices.Contains([]string{"", "create", "import", "importovf"}, b.Command) {
		free := uint32(100) // no guest has a lower one
		for _, g := range guests {
			if g.VMID == free {
				free++
			}
		}
		return []cli.Candidate{{Word: strconv.FormatUint(uint64(free), 10), Meaning: "the next free one"}}
	}
	for _, g := range guests {
		meaning := guestkit.Noun(g.Kind) + " on " + g.Node
		if len(guests) <= maxNamed {
			if one, err := c.load(g); err == nil {
				meaning = strings.TrimSpace(cmp.Or(one.Main.Get("name"), one.Main.Get("hostname")) + " on " + g.Node)
			}
		}
		all = append(all, cli.Candidate{Word: strconv.FormatUint(uint64(g.VMID), 10), Meaning: meaning})
	}
	return all
}

// resources are the guests as high availability calls them.
func (c Cluster) resources() (all []cli.Candidate) {
	guests, _ := guestkit.All(c.Tree)
	for _, g := range guests {
		all = append(all, cli.Candidate{Word: fmt.Sprintf("%s:%d", strings.ToLower(guestkit.Noun(g.Kind)), g.VMID), Meaning: "on " + g.Node})
	}
	return all
}

func (c Cluster) load(g layout.Guest) (*guest.Config, error) {
	text, err := c.Tree.ReadFile(g.Path())
	if err != nil {
		return nil, err
	}
	one, _ := guest.Parse(g.Kind, g.VMID, string(text)) // as far as it can be read
	return one, nil
}

// ofGuest lists something of the guest whose VMID was given.
func (c Cluster) ofGuest(b cli.Blank, list func(*guest.Config) []cli.Candidate) []cli.Candidate {
	guests, _ := guestkit.All(c.Tree)
	for _, g := range guests {
		if strconv.FormatUint(uint64(g.VMID), 10) == b.Given["vmid"] {
			if one, err := c.load(g); err == nil {
				return list(one)
			}
		}
	}
	return nil
}

func (c Cluster) storages(ending string) (all []cli.Candidate) {
	configs, _, _ := storage.ReadConfigs(c.Tree)
	for _, s := range configs {
		all = append(all, cli.Candidate{Word: s.ID + ending, Meaning: s.Type})
	}
	return all
}

// volumes are those of the storage that is typed already.
func (c Cluster) volumes(ctx context.Context, b cli.Blank) (all []cli.Candidate) {
	id, _, typed := strings.Cut(b.Typed, ":")
	if !typed {
		if strings.HasPrefix(b.Typed, "/") {
			return nil // a path
		}
		return c.storages(":")
	}
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	found, _ := c.List(ctx, id, "", 0)
	for _, v := range found {
		all = append(all, cli.Candidate{Word: id + ":" + v.Name})
	}
	return all
}

// people are users and what they are given.
func (c Cluster) people(b cli.Blank) (all []cli.Candidate) {
	text, _ := c.Tree.ReadFile(user.File)
	u := user.Parse(string(text))
	switch b.Format {
	case "pve-userid":
		for _, name := range slices.Sorted(maps.Keys(u.Users)) {
			all = append(all, cli.Candidate{Word: name, Meaning: u.Users[name].Comment})
		}
	case "pve-tokenid":
		for _, name := range slices.Sorted(maps.Keys(u.Users)) {
			for _, token := range slices.Sorted(maps.Keys(u.Users[name].Tokens)) {
				all = append(all, cli.Candidate{Word: name + "!" + token})
			}
		}
	case "pve-groupid":
		all = plain(slices.Sorted(maps.Keys(u.Groups)))
	case "pve-roleid":
		all = plain(u.RoleNames())
	case "pve-poolid":
		all = plain(slices.Sorted(maps.Keys(u.Pools)))
	case "pve-priv":
		all = plain(user.Privileges())
	}
	return all
}
