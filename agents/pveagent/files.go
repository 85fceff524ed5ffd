package main

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"etcpve/agents/access"
	"etcpve/agents/files"
	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// aboutFiles are the methods about the files of the tree.
func (p place) aboutFiles(who *access.Authenticator, log *slog.Logger) []method.Method {
	return files.Table(p.filesFor(who, log))
}

// newUsers makes the agent by which users of this node work on the files.
func (p place) newUsers(accounts files.Accounts, log *slog.Logger) agent {
	who := access.NewAuthenticator(p.Tree)
	return files.NewJudge(p.filesFor(who, log), func() (files.People, error) {
		rules, err := who.Rules()
		if err != nil {
			return files.People{}, err
		}
		kin := rules.Kin()
		people := files.People{User: kin.User, NamedGuests: kin.NamedGuests, InPool: kin.InPool}
		for name := range rules.Users {
			if name != user.Root && strings.HasSuffix(name, "@pam") {
				people.Names = append(people.Names, name)
			}
		}
		return people, nil
	}, accounts, log)
}

func (p place) filesFor(who *access.Authenticator, log *slog.Logger) files.Options {
	return files.Options{Tree: p.Tree, Node: p.Node,
		Methods: sync.OnceValue(func() []method.Method { return p.methods(who, log) }),
		Judge: func(c *method.Call, g layout.Guest) privilege.Judge {
			storages := p.catalog()
			storages.Node = g.Node
			return privilege.Judge{Call: c, Tree: p.Tree, Storages: storages, Kind: g.Kind, VMID: g.VMID}
		},
		Rights: func(c method.Caller) (method.Rights, error) {
			rules, err := who.Rules()
			if err == nil {
				err = rules.Active(c)
			}
			return rules, err
		},
		Ahead: func(ctx context.Context, tree, path string) ([]files.Outlook, error) {
			return p.ahead(ctx, tree, path, log)
		},
	}
}

// ahead says what the agents that plan by files would do about one if the tree was another
// one.
func (p place) ahead(ctx context.Context, tree, path string, log *slog.Logger) (all []files.Outlook, err error) {
	p.Tree, p.dryRun = tree, true
	made, table := map[string]planner{"firewall": p.newFirewall(log), "storage": p.newStorage(log)}, p.kinds(log)
	for _, kind := range table.Names() {
		a, e := table[kind].Agent()
		if e != nil {
			err = errors.Join(err, e)
			continue
		}
		made[string(kind)] = a
		if c, ok := a.(interface{ Close() }); ok {
			defer c.Close()
		}
	}
	for _, name := range slices.Sorted(maps.Keys(made)) {
		steps, pending, e := made[name].Loop().Ahead(ctx, path)
		if len(steps)+len(pending) > 0 || e != nil {
			all = append(all, files.Outlook{Agent: name, Steps: steps, Pending: pending, Err: e})
		}
	}
	return all, err
}
