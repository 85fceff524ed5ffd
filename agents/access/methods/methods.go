// Package methods is what can be asked about people and what they may do: users with
// their tokens, groups, roles, realms, pools and access control lists.
//
// It owns the table of these methods, and who may use which. What a change means,
// agents/access/accounts knows. It never lets anybody grant more than they have.
package methods

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/access/accounts"
	"etcpve/agents/access/factor"
	"etcpve/agents/kit/audit"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
)

// Options say where the answers come from.
type Options struct {
	Tree   string // the cluster file system
	Node   string // the local node
	Who    *access.Authenticator
	Realms access.Realms // where passwords are known
	Log    *slog.Logger

	// Alarm tells the system's log who was refused, in a form that programs know which block
	// addresses. It may be nil.
	Alarm func(text string)

	Failures string // directory for who fails at second factors; default factor.RunDir

	// Late is how long the answer to a wrong password takes, so that nobody can try many. The
	// default is as in Proxmox VE.
	Late time.Duration
}

// A domain is the functions of the methods.
type domain struct {
	Options
	accounts accounts.Accounts
	factors  factor.Keeper
	guard    *guard
	turns    *turns // of who has a password checked
	failures *audit.Failures
}

func newDomain(o Options) domain {
	o.Late = cmp.Or(o.Late, 3*time.Second)
	return domain{o, accounts.Accounts{Tree: o.Tree}, factor.NewKeeper(o.Tree, cmp.Or(o.Failures, factor.RunDir)), newGuard(), &turns{realm: map[string]chan struct{}{}}, &audit.Failures{}}
}

// Table returns all methods.
func Table(o Options) []method.Method {
	d := newDomain(o)
	return method.Table(names(), slices.Concat(d.login(), d.users(), d.tokens(), d.groups(), d.roles(), d.grants(), d.factorMethods(), d.openid(), d.realmMethods(), d.pools())...)
}

// names are the rules of what stands in paths.
func names() schema.Keys {
	return schema.Keys{
		"userid":  schema.Named("pve-userid").Long(64).Must().Says("A user, name@realm."),
		"tokenid": schema.Matching(`[A-Za-z][A-Za-z0-9\.\-_]+`).Must().Says("Name of the token, which is the user's own."),
		"groupid": schema.Named("pve-groupid").Must().Says("Name of the group."),
		"roleid":  schema.Named("pve-roleid").Must().Says("Name of the role."),
		"realm":   schema.Named("pve-realm").Long(32).Must().Says("Name of the realm."),
		"poolid":  schema.Named("pve-poolid").Must().Says("Name of the pool; nested ones have slashes."),
	}
}

// name is the rule of one name where it stands in no path.
func name(key string) schema.Keys { return schema.Keys{key: names()[key]} }

func (d domain) login() []method.Method {
	return []method.Method{
		{At: "GET /access", Below: "subdir", Text: "List what there is to ask."},
		{At: "GET /access/ticket", Text: "Answer nothing, to anybody.", For: method.Anybody, Do: func(context.Context, *method.Call) (any, error) { return nil, nil }},
		{At: "POST /access/ticket", Tool: "pveum ticket <username>", Do: d.ticket, For: method.Anybody,
			Text: "Show a ticket that lets a user in for two hours, or verify one.", Keys: schema.Keys{
				"username":      schema.Text().Long(64).Must().Says("A user, name@realm."),
				"password":      schema.Text().Must().Says("The user's password, or a ticket."),
				"realm":         schema.Named("pve-realm").Long(32).Says("The realm, where the name has none."),
				"otp":           schema.Text().Says("The second factor, with its type in front: totp:123456."),
				"tfa-challenge": schema.Text().Says("The ticket of who has yet to show the second factor, which is the password then."),
				"new-format":    schema.Truth().Else(1).Says("Accepted."),
				"path":          schema.Text().Long(64).Needs("privs").Says("Only verify, and that the user has privileges on this path."),
				"privs":         schema.Named("pve-priv-list").Long(64).Needs("path").Says("Those privileges."),
			}},
		{At: "POST /access/vncticket", Do: d.consoleTicket, For: method.Anybody,
			Text: "Verify the ticket of a console, and that its user has privileges there.", Keys: schema.Keys{
				"authid":    schema.Text().Long(64).Must().Says("The user, or the user's token."),
				"path":      schema.Text().Long(64).Must().Says("What the console is of, such as /vms/100."),
				"port":      schema.Integer().Says("The port that the console was given."),
				"privs":     schema.Named("pve-priv-list").Long(64).Must().Says("The privileges."),
				"vncticket": schema.Text().Must().Says("The ticket."),
			}},
		{At: "PUT /access/password", Tool: "pveum passwd <userid>", Do: d.password, For: method.People, Judge: either(self, both(inRealm, d.over("", "User.Modify"))),
			Text: "Change the password of a user. In the realm pam it is that of this machine.", Keys: name("userid").With(schema.Keys{
				"confirmation-password": schema.Text().Long(64).Short(5).Says("The password of whoever asks; root needs none."),
				"password":              schema.Text().Long(64).Short(8).Must().Says("The new password."),
			})},
	}
}

func (d domain) users() []method.Method {
	keys := func() schema.Keys {
		return accounts.UserKeys().With(schema.Keys{"groups": schema.Named("pve-groupid-list").Says("Groups the user is in.")})
	}
	return []method.Method{
		{At: "GET /access/users", Tool: "pveum user list", Text: "List the users.", Do: d.listUsers, Below: "userid",
			Columns: "userid comment email enable expire firstname groups keys lastname realm-type tfa-locked-until tokens totp-locked",
			Keys: schema.Keys{
				"enabled": schema.Truth().Says("Only those who are enabled, or are not."),
				"full":    schema.Truth().Else(0).Says("With groups and tokens."),
			}},
		{At: "POST /access/users", Tool: "pveum user add <userid>", Text: "Add a user.", Do: d.addUser, Judge: both(inRealm, d.over("create", "User.Modify")),
			Keys: name("userid").With(keys()).With(schema.Keys{"password": schema.Text().Long(64).Short(8).Says("First password.")})},
		{At: "GET /access/users/{userid}", Text: "Show a user.", Do: d.oneUser, Judge: d.over("", "User.Modify", "Sys.Audit")},
		{At: "PUT /access/users/{userid}", Tool: "pveum user modify <userid>", Text: "Change a user. Groups replace those of before.",
			Do: change("userid", d.accounts.ModifyUser), Judge: both(notRoot, d.over("update", "User.Modify")),
			Keys: keys().With(schema.Keys{"append": schema.Truth().Needs("groups").Says("Keep the groups of before.")})},
		{At: "DELETE /access/users/{userid}", Tool: "pveum user delete <userid>", Text: "Remove a user, the user's tokens and all that they were granted.",
			Do: d.deleteUser, Judge: both(notRoot, inRealm, orAbsent(d.over("", "User.Modify")))},
		{At: "GET /access/permissions", Tool: "pveum user permissions <userid>", Text: "Show what somebody may do, on all paths that matter.",
			Do: d.permissions, Columns: "path", Keys: schema.Keys{
				"path": schema.Text().Says("Only on this path."),
				"userid": schema.Matching(`^[^\s:/]+\@[A-Za-z][A-Za-z0-9\.\-_]+(?:![A-Za-z][A-Za-z0-9\.\-_]+)?$`).
					Says("A user, or one of the user's tokens."),
			}},
	}
}

func (d domain) tokens() []method.Method {
	const at, shown = " /access/users/{userid}/token/{tokenid}", "comment expire privsep"
	manage := either(self, d.over("", "User.Modify"))
	keys := func() schema.Keys {
		return schema.Keys{
			"comment": schema.Text().Says("A note."),
			"expire":  schema.Integer().Min(0).Else("same as user").Says("When it ends, in seconds since 1970; 0 is never."),
			"privsep": schema.Truth().Else(1).Says("Give it privileges of its own instead of all that the user has."),
		}
	}
	return []method.Method{
		{At: "GET /access/users/{userid}/token", Tool: "pveum user token list <userid>", Text: "List the tokens of a user.",
			Do: d.listTokens, Judge: manage, Below: "tokenid", Columns: "tokenid comment expire privsep"},
		{At: "GET" + at, Text: "Show a token.", Do: d.oneToken, Judge: manage},
		{At: "POST" + at, Tool: "pveum user token add <userid> <tokenid>", Text: "Add a token, and show its secret this once.",
			Do: d.changeToken(d.accounts.AddToken), Judge: both(manage, notRoot, d.noMore), Columns: shown, Keys: keys()},
		{At: "PUT" + at, Tool: "pveum user token modify <userid> <tokenid>", Text: "Change a token.",
			Do: d.changeToken(d.accounts.ModifyToken), Judge: both(manage, notRoot, d.noMore), Columns: shown, Keys: keys().With(schema.Keys{
				"delete":     schema.Named("pve-configid-list").Says("Settings to remove."),
				"regenerate": schema.Truth().Else(0).Says("Give it a new secret, which is shown once."),
			})},
		{At: "DELETE" + at, Tool: "pveum user token delete <userid> <tokenid>", Text: "Remove a token.", Columns: shown,
			Judge: both(manage, notRoot), Do: func(ctx context.Context, c *method.Call) (any, error) {
				return nil, d.accounts.DeleteToken(ctx, tokenOf(c))
			}},
	}
}

func (d domain) groups() []method.Method {
	allocate := method.On("/access/groups", "Group.Allocate")
	comment := schema.Keys{"comment": schema.Text().Says("A note.")}
	return []method.Method{
		{At: "GET /access/groups", Tool: "pveum group list", Text: "List the groups.", Do: d.listGroups, Below: "groupid", Columns: "groupid comment users"},
		{At: "POST /access/groups", Tool: "pveum group add <groupid>", Text: "Add a group.", Do: change("groupid", d.accounts.AddGroup), Needs: allocate,
			Keys: name("groupid").With(comment)},
		{At: "GET /access/groups/{groupid}", Text: "Show a group.", Do: d.oneGroup, Needs: method.OneOn("/access/groups", "Sys.Audit", "Group.Allocate")},
		{At: "PUT /access/groups/{groupid}", Tool: "pveum group modify <groupid>", Text: "Change a group.", Do: change("groupid", d.accounts.ModifyGroup),
			Needs: allocate, Keys: comment},
		{At: "DELETE /access/groups/{groupid}", Tool: "pveum group delete <groupid>", Text: "Remove a group, not its members.",
			Do: remove("groupid", d.accounts.DeleteGroup), Needs: allocate},
	}
}

func (d domain) roles() []method.Method {
	modify := method.On("/access", "Sys.Modify")
	privileges := schema.Keys{"privs": schema.Named("pve-priv-list").Says("Its privileges.")}
	return []method.Method{
		{At: "GET /access/roles", Tool: "pveum role list", Text: "List the roles with their privileges.", Do: d.listRoles, Below: "roleid", Columns: "roleid privs special"},
		{At: "POST /access/roles", Tool: "pveum role add <roleid>", Text: "Add a role.", Do: change("roleid", d.accounts.AddRole), Needs: modify,
			Keys: name("roleid").With(privileges)},
		{At: "GET /access/roles/{roleid}", Text: "Show the privileges of a role.", Do: d.oneRole},
		{At: "PUT /access/roles/{roleid}", Tool: "pveum role modify <roleid>", Text: "Replace the privileges of a role.", Do: change("roleid", d.accounts.ModifyRole),
			Needs: modify, Keys: privileges.With(schema.Keys{"append": schema.Truth().Needs("privs").Says("Keep the privileges of before.")})},
		{At: "DELETE /access/roles/{roleid}", Tool: "pveum role delete <roleid>", Text: "Remove a role, and take it from all who have it.",
			Do: remove("roleid", d.accounts.DeleteRole), Needs: modify},
	}
}

func (d domain) grants() []method.Method {
	return []method.Method{
		{At: "GET /access/acl", Tool: "pveum acl list", Text: "List who has which role on which path.", Do: d.listGrants, Columns: "path roleid type ugid propagate"},
		{At: "PUT /access/acl", Tool: "pveum acl modify <path>", Text: "Give roles on a path.", Do: d.grant, Judge: d.mayGrant, Keys: schema.Keys{
			"path":      schema.Text().Must().Says("A path, such as /vms/100 or /pool/web."),
			"delete":    schema.Truth().Says("Take the roles instead."),
			"groups":    schema.Named("pve-groupid-list").Says("Groups."),
			"propagate": schema.Truth().Else(1).Says("Let it count below the path too."),
			"roles":     schema.Named("pve-roleid-list").Must().Says("Roles."),
			"tokens":    schema.Named("pve-tokenid-list").Says("Tokens."),
			"users":     schema.Named("pve-userid-list").Says("Users."),
		}},
	}
}

func (d domain) pools() []method.Method {
	allocate := method.On("/pool/{poolid}", "Pool.Allocate")
	comment := schema.Keys{"comment": schema.Text().Says("A note.")}
	kind := schema.Keys{"type": schema.Choice("qemu", "lxc", "storage").Says("Only members of this type.")}
	one := schema.Keys{"poolid": schema.Named("pve-poolid").Says("Only this pool, with its members."),
		"type": schema.Choice("qemu", "lxc", "storage").Needs("poolid").Says("Only members of this type.")}
	keys := comment.With(schema.Keys{
		"allow-move": schema.Truth().Else(0).Says("Take guests out of the pool they are in."),
		"delete":     schema.Truth().Else(0).Says("Have them leave instead."),
		"storage":    schema.Named("pve-storage-id-list").Says("Storages."),
		"vms":        schema.Named("pve-vmid-list").Says("Guests."),
	})
	modify, drop := change("poolid", d.accounts.ModifyPool), remove("poolid", d.accounts.DeletePool)
	return []method.Method{
		{At: "GET /pools", Tool: "pveum pool list", Text: "List the pools, or the members of one.", Do: d.listPools, Below: "poolid", Columns: "poolid comment members", Keys: one},
		{At: "POST /pools", Tool: "pveum pool add <poolid>", Text: "Add a pool.", Do: change("poolid", d.accounts.AddPool), Needs: allocate, Keys: name("poolid").With(comment)},
		{At: "PUT /pools", Tool: "pveum pool modify <poolid>", Text: "Change a pool, or have guests and storages join it.", Do: modify, Needs: allocate, Judge: d.members,
			Keys: name("poolid").With(keys)},
		{At: "DELETE /pools", Tool: "pveum pool delete <poolid>", Text: "Remove an empty pool.", Do: drop, Needs: allocate, Keys: name("poolid")},
		{At: "GET /pools/{poolid}", Text: "Show a pool and its members.", Do: d.onePool, Needs: method.On("/pool/{poolid}", "Pool.Audit"), Keys: kind},
		{At: "PUT /pools/{poolid}", Text: "Change a pool, or have guests and storages join it.", Do: modify, Needs: allocate, Judge: d.members, Keys: keys},
		{At: "DELETE /pools/{poolid}", Text: "Remove an empty pool.", Do: drop, Needs: allocate},
	}
}

// realmKeys are the keys of domains.cfg.
func realmKeys() schema.Keys {
	keys := schema.Keys{}
	for key, rule := range definitions.Realms.Base {
		keys[key] = rule
	}
	return keys
}
