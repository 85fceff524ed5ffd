package methods

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/access"
	"etcpve/agents/access/accounts"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/realmtls"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

func (d domain) realmMethods() []method.Method {
	allocate := method.On("/access/realm", "Realm.Allocate")
	const at = " /access/domains/{realm}"
	sync := slices.Concat(method.On("/access/realm/{realm}", "Realm.AllocateUser"), method.On("/access/groups", "User.Modify"))
	connect := schema.Keys{"check-connection": schema.Bool().Else(0).Help("Test the connection and the bind to the realm's server first, and save nothing if the test fails.")}
	return []method.Method{
		{At: "GET /access/domains", Tool: "pveum realm list", Text: "List the authentication realms.", Do: d.listRealms, For: method.Anybody, // people choose one to log in
			Below: "realm", Columns: "realm type comment tfa"},
		{At: "POST /access/domains", Tool: "pveum realm add <realm>", Text: "Add an authentication realm.", Do: d.addRealm, Needs: allocate,
			Keys: name("realm").With(definitions.Realms.Sorted(realmKeys(), false)).With(connect).With(schema.Keys{"type": schema.Choice("ad", "ldap", "openid", "pam", "pve").Must().Help("Type of the authentication realm.")})},
		{At: "GET" + at, Text: "Show the configuration of an authentication realm.", Do: d.oneRealm, Needs: method.OneOn("/access/realm", "Realm.Allocate", "Sys.Audit")},
		{At: "PUT" + at, Tool: "pveum realm modify <realm>", Text: "Change the configuration of an authentication realm.", Do: d.connected(d.accounts.ModifyRealm),
			Needs: allocate, Keys: definitions.Realms.Sorted(realmKeys().Without("username-claim"), true).With(connect).With(schema.Keys{
				"delete": schema.KeysToDelete().Long(4096),
				"digest": schema.Digest(64),
			})},
		{At: "DELETE" + at, Tool: "pveum realm delete <realm>", Text: "Delete an authentication realm. Its users are kept, but can no longer log in.",
			Do: remove("realm", d.accounts.DeleteRealm), Needs: allocate},
		{At: "GET" + at + "/check", Tool: "pveum realm check <realm>", Text: "Test the connection to a realm's server and report problems that would prevent logins. Nothing is changed.",
			Do: d.checkRealm, Needs: allocate},
		{At: "POST" + at + "/sync", Tool: "pveum realm sync <realm>", Text: "Synchronize users and groups from a realm's LDAP or Active Directory server into user.cfg.", Do: d.syncRealm,
			Needs: sync, Keys: tasks.Parameters(syncTask)},
		{At: "POST" + at + "/confirm", Tool: "pveum realm confirm <realm>", Text: "Unblock users and groups whose UUID in the directory has changed. The new entries get their permissions.",
			Do: method.Silent(d.confirmNamesakes), Needs: sync, Keys: schema.Keys{
				"all":    schema.Bool().Else(0).Help("Confirm all of them, as after the directory was rebuilt."),
				"groups": schema.Named("pve-groupid-list").Help("The groups to confirm."),
				"users":  schema.Named("pve-userid-list").Help("The users to confirm."),
			}},
	}
}

// checker is a realm with a server that can be asked whether all is well.
type checker interface{ Check(context.Context) error }

// connected has a realm's server asked before the realm is changed, if that is wished.
func (d domain) connected(do func(context.Context, string, accounts.Settings) error) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		id, s := c.Values["realm"], settings(c, "realm", "check-connection")
		if c.Bool("check-connection") {
			if err := d.tryRealm(ctx, id, s); err != nil {
				return nil, fmt.Errorf("nothing was changed: %w", err)
			}
		}
		return nil, do(ctx, id, s)
	}
}

// addRealm refuses a realm whose server does not work with the defaults for TLS. A server that
// cannot be reached may be set up later.
func (d domain) addRealm(ctx context.Context, c *method.Call) (any, error) {
	s := settings(c, "realm", "check-connection")
	reliesOnDefaults := realmtls.MissingOptions(s["type"], s) != ""
	_, existing, _ := d.Realms.Named(d.Tree, c.Values["realm"]) // AddRealm reports that
	if reliesOnDefaults && existing.ID == "" && !c.Bool("check-connection") {
		if err := d.tryRealm(ctx, c.Values["realm"], s); errors.Is(err, access.ErrTLS) {
			return nil, fmt.Errorf("the realm was not added: %w", err)
		}
	}
	return d.connected(d.accounts.AddRealm)(ctx, c)
}

// tryRealm asks the server of a realm as it would be with some settings.
func (d domain) tryRealm(ctx context.Context, id string, s accounts.Settings) error {
	known, err := access.ReadRealms(d.Tree)
	if err != nil {
		return err
	}
	config := access.RealmConfig{ID: id, Type: s["type"], Values: map[string]string{}}
	if i := slices.IndexFunc(known, func(r access.RealmConfig) bool { return r.ID == id }); i >= 0 {
		config = known[i]
	}
	for _, key := range schema.SplitList(s["delete"]) {
		delete(config.Values, key)
	}
	maps.Copy(config.Values, s)
	if err := config.ReadInherited(d.Tree); err != nil {
		return err
	}
	defined, ok := d.Realms[config.Type].(access.Defined)
	if !ok {
		return fmt.Errorf("a realm of type '%s' has no server to check", config.Type)
	}
	return check(ctx, defined.With(config))
}

func check(ctx context.Context, r access.Realm) error {
	c, ok := r.(checker)
	if !ok {
		return errors.New("the realm has no LDAP server: set 'server1'")
	}
	return c.Check(ctx)
}

func (d domain) checkRealm(ctx context.Context, c *method.Call) (any, error) {
	realm, _, err := d.Realms.Named(d.Tree, c.Values["realm"])
	if err != nil {
		return nil, err
	}
	if err := check(ctx, realm); err != nil {
		return nil, fmt.Errorf("realm '%s': %w", c.Values["realm"], err)
	}
	return nil, nil
}

func (d domain) confirmNamesakes(ctx context.Context, c *method.Call) error {
	realm, config, err := d.Realms.Named(d.Tree, c.Values["realm"])
	if err != nil {
		return err
	}
	var l access.Listing // stays empty if a realm of another type has taken the name of a directory
	if from, ok := realm.(access.Directory); ok {
		if l, err = from.List(ctx); err != nil {
			return fmt.Errorf("realm '%s': %w", config.ID, err)
		}
	}
	confirmed, err := d.accounts.ConfirmNamesakes(ctx, config, l, settings(c, "realm"))
	if err != nil {
		return fmt.Errorf("realm '%s': nothing was confirmed: %w", config.ID, err)
	}
	for _, o := range confirmed {
		printer(c)("confirm %s '%s'", o.Type(), o.Name())
	}
	return d.logChange(c, nil, "confirmed %d users and groups of realm '%s': %.500s", len(confirmed), config.ID, fmt.Sprint(confirmed))
}

// printer returns a function that shows a line to whoever waits in a shell.
func printer(c *method.Call) func(format string, a ...any) {
	return func(format string, a ...any) {
		if c.Line != nil {
			c.Line(fmt.Sprintf(format, a...))
		}
	}
}

// Types of the task that brings users, and of the one that only says what it would do.
const (
	syncTask    = "auth-realm-sync"
	previewTask = "auth-realm-sync-test"
)

// syncRealm brings users at once for who has a shell, and else by a task.
func (d domain) syncRealm(ctx context.Context, c *method.Call) (any, error) {
	s, _, err := d.sync(c.Values)
	if err != nil {
		return nil, err
	}
	if c.Shell() {
		warn := func(format string, a ...any) { c.Warnf("warning: "+format, a...) }
		return nil, d.runSync(ctx, c.Values, accounts.Log{Printf: printer(c), Warnf: warn})
	}
	r := task.Request{Type: syncTask, ID: c.Values["realm"], User: c.Caller.String(), Params: settings(c, "realm")}
	if s.Preview {
		r.Type = previewTask
	}
	return task.Asking{Tree: d.Tree, Node: d.Node}.Hand(ctx, r)
}

// sync reads what is asked for, and which directory is meant.
func (d domain) sync(values map[string]string) (s accounts.Sync, from access.Directory, err error) {
	realm, config, err := d.Realms.Named(d.Tree, values["realm"])
	if err != nil {
		return s, nil, err
	}
	from, ok := realm.(access.Directory)
	if !ok {
		return s, nil, fmt.Errorf("realm '%s' of type '%s' has no LDAP directory to synchronize with", config.ID, config.Type)
	}
	all, err := access.ReadRealms(d.Tree)
	if err != nil {
		return s, nil, err
	}
	var names []string
	for _, r := range all {
		names = append(names, r.ID)
	}
	if s, err = accounts.NewSync(config, names, values); err != nil {
		return s, nil, method.BadParameter(map[string]string{"scope": err.Error()})
	}
	return s, from, nil
}

func (d domain) runSync(ctx context.Context, values map[string]string, log accounts.Log) error {
	s, from, err := d.sync(values)
	if err != nil {
		return err
	}
	l, err := from.List(ctx)
	if err != nil {
		return fmt.Errorf("realm '%s': %w", s.Realm.ID, err)
	}
	log.Printf("the directory lists %d users and %d groups", len(l.Users), len(l.Groups))
	err = d.accounts.Sync(ctx, s, l, log)
	if !s.Preview { // also if the listing was refused as empty: the last user may have left
		changes, failure := access.CheckUsers(ctx, d.Tree, from, s.Realm)
		for _, line := range changes {
			log.Printf("%s", line)
		}
		if failure != nil {
			log.Warnf("users who have left the directory were not blocked: %v", failure)
		}
	}
	if err != nil {
		return fmt.Errorf("realm '%s': %w", s.Realm.ID, err)
	}
	if s.Preview {
		log.Printf("nothing was changed: this is a dry run")
	}
	return nil
}

// Tasks returns what is done by tasks, by their types.
func Tasks(o Options) map[string]task.Handler {
	d := newDomain(o)
	run := func(ctx context.Context, r task.Request, log *task.Log) error {
		values := maps.Clone(r.Params)
		values["realm"] = r.ID
		return d.runSync(ctx, values, accounts.Log{Printf: log.Printf, Warnf: log.Warnf})
	}
	return map[string]task.Handler{syncTask: run, previewTask: run}
}
