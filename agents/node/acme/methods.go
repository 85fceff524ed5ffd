package acme

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/hostcheck"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

// Directories are where authorities that everybody may use are asked.
const (
	directory = "https://acme-v02.api.letsencrypt.org/directory"
	staging   = "https://acme-staging-v02.api.letsencrypt.org/directory"
)

// Table returns all methods.
func Table(o Options) []method.Method {
	d := domain{o}
	return method.Table(schema.Keys{"name": accountName(), "id": schema.Named("pve-configid").Must().Help("ID of the ACME challenge plugin.")},
		slices.Concat(d.aboutAccounts(), d.aboutPlugins(), d.aboutCertificates())...)
}

func accountName() *schema.Property {
	return schema.Named("pve-configid").Else("default").Help("Name of the ACME account.")
}

func directoryURL() *schema.Property {
	return schema.Matching("https?://.*").Else(directory).Help("URL of the certificate authority's ACME directory.")
}

func contact() *schema.Property {
	return schema.Named("email-list").Help("Contact email addresses for the ACME account.")
}

func (d domain) aboutAccounts() []method.Method {
	const at = " /cluster/acme"
	return []method.Method{
		{At: "GET" + at, Text: "List the API paths for ACME, the protocol for ordering certificates from a CA such as Let's Encrypt.", Below: "name"},
		{At: "GET" + at + "/account", Tool: "pvenode acme account list", Text: "List ACME accounts.", Do: d.list, Below: "name", Columns: "name"},
		{At: "POST" + at + "/account", Tool: "pvenode acme account register <name> <contact>", Text: "Register an ACME account with a certificate authority (CA).", Do: d.begin, For: method.Root, Keys: schema.Keys{
			"name": accountName(), "contact": contact().Must(), "directory": directoryURL(),
			"tos_url":      schema.Text().Help("URL of the CA's terms of service. By giving it, you agree to them."),
			"eab-kid":      schema.Text().Needs("eab-hmac-key").Help("Key ID for external account binding (EAB), provided by the CA."),
			"eab-hmac-key": schema.Text().Needs("eab-kid").Help("HMAC key for external account binding (EAB), provided by the CA."),
		}},
		{At: "GET" + at + "/account/{name}", Tool: "pvenode acme account info <name>", Text: "Show an ACME account.", Do: d.info, For: method.Root, Columns: "account directory location tos"},
		{At: "PUT" + at + "/account/{name}", Tool: "pvenode acme account update <name>", Text: "Change the contact addresses of an ACME account. Without contact, refresh the account data from the CA.", For: method.Root, Do: func(ctx context.Context, c *method.Call) (any, error) {
			if c.Values[keyContact] == "" {
				return d.hand(ctx, c, refreshTask)
			}
			return d.hand(ctx, c, updateTask)
		}, Keys: schema.Keys{"contact": contact()}},
		{At: "DELETE" + at + "/account/{name}", Tool: "pvenode acme account deactivate <name>", Text: "Permanently deactivate an ACME account at its CA.", For: method.Root, Do: func(ctx context.Context, c *method.Call) (any, error) {
			return d.hand(ctx, c, deactivateTask)
		}},
		{At: "GET" + at + "/directories", Text: "List the directory URLs of well-known public ACME CAs.", Do: directories},
		{At: "GET" + at + "/meta", Text: "Show the metadata in a CA's ACME directory.", Do: d.meta, Needs: method.On("/", "Sys.Audit"), Keys: schema.Keys{"directory": directoryURL()}},
		{At: "GET" + at + "/tos", Text: "Show the URL of a CA's terms of service.", Do: d.terms, Keys: schema.Keys{"directory": directoryURL()}},
		{At: "GET" + at + "/challenge-schema", Text: "List the DNS providers for ACME DNS-01 challenges, with the settings that each one needs.", Do: d.ways},
	}
}

// hand has something done with an account that is there.
func (d domain) hand(ctx context.Context, c *method.Call, kind string) (any, error) {
	name := cmp.Or(c.Values["name"], "default")
	if _, err := d.asked(name); err != nil {
		return nil, err
	}
	return d.have(ctx, c, task.Request{Type: kind, Params: map[string]string{keyAccount: name, keyContact: c.Values[keyContact]}})
}

func (d domain) have(ctx context.Context, c *method.Call, r task.Request) (any, error) {
	r.User = c.Caller.String()
	return task.Asking{Tree: d.Tree, Node: d.Node, LogDir: d.Logs, Line: c.Line}.Answer(ctx, r)
}

func (d domain) list(context.Context, *method.Call) (any, error) {
	names, err := d.accounts()
	all := []method.Record{}
	for _, name := range names {
		all = append(all, method.Record{"name": name})
	}
	return all, err
}

func (d domain) info(_ context.Context, c *method.Call) (any, error) {
	a, err := d.asked(cmp.Or(c.Values["name"], "default"))
	if err != nil {
		return nil, err
	}
	r := method.Record{"account": a.Account}
	r.Put("directory", a.Directory)
	r.Put("location", a.Location)
	r.Put("tos", a.Terms)
	return r, nil
}

// begin writes the account's file, which keeps the secret of a binding from others, and has
// it registered.
func (d domain) begin(ctx context.Context, c *method.Call) (any, error) {
	name := cmp.Or(c.Values["name"], "default")
	if _, err := d.Tree.Stat(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(err, method.BadParameter(map[string]string{"name": fmt.Sprintf("ACME account config file '%s' already exists.", name)}))
	}
	a := &account{Directory: cmp.Or(c.Values["directory"], directory), Terms: c.Values["tos_url"]}
	if id := c.Values["eab-kid"]; id != "" {
		key := strings.TrimRight(c.Values["eab-hmac-key"], "=")
		if _, err := base64.RawURLEncoding.DecodeString(key); err != nil {
			return nil, method.BadParameter(map[string]string{"eab-hmac-key": "expected the key in base64, as provided by the CA"})
		}
		a.Binding = &binding{ID: id, Key: key}
	}
	if err := d.Tree.MkdirAll(d.path("")); err != nil {
		return nil, err
	}
	if err := a.save(d.Tree, d.path(name)); err != nil {
		return nil, err
	}
	return d.have(ctx, c, task.Request{Type: registerTask, Params: map[string]string{keyAccount: name, keyContact: c.Values[keyContact]}})
}

func directories(context.Context, *method.Call) (any, error) {
	return []method.Record{{"name": "Let's Encrypt V2", "url": directory}, {"name": "Let's Encrypt V2 Staging", "url": staging}}, nil
}

// discover asks an authority about itself.
func (d domain) discover(ctx context.Context, c *method.Call) (acme.Directory, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	authority := d.ask(cmp.Or(c.Values["directory"], directory))
	authority.RetryBackoff = func(int, *http.Request, *http.Response) time.Duration { return 0 } // somebody waits
	return authority.Discover(ctx)
}

func (d domain) meta(ctx context.Context, c *method.Call) (any, error) {
	is, err := d.discover(ctx, c)
	if err != nil {
		return nil, err
	}
	r := method.Record{}
	r.Put("termsOfService", is.Terms)
	r.Put("website", is.Website)
	if len(is.CAA) > 0 {
		r["caaIdentities"] = is.CAA
	}
	if is.ExternalAccountRequired {
		r["externalAccountRequired"] = 1
	}
	return r, nil
}

func (d domain) terms(ctx context.Context, c *method.Call) (any, error) {
	is, err := d.discover(ctx, c)
	if err != nil || is.Terms == "" {
		return nil, err
	}
	return is.Terms, nil
}

// ways are what the scripts for DNS say of themselves, and the one that needs none.
func (d domain) ways(context.Context, *method.Call) (any, error) {
	fields := method.Record{}
	for name, text := range map[string]string{
		"NSUPDATE_SERVER": "The DNS server that accepts dynamic updates", "NSUPDATE_SERVER_PORT": "The server's port, if it is not 53",
		"NSUPDATE_KEY": "The path of a TSIG key file that exists on every node and is world-readable", "NSUPDATE_ZONE": "The DNS zone, if it cannot be detected from the server",
	} {
		fields[name] = method.Record{"type": "string", "description": text, "optional": 1}
	}
	about, err := d.describeProviders()
	if err != nil {
		return nil, err
	}
	about["nsupdate"] = map[string]any{"name": "Dynamic updates (RFC 2136)", "fields": fields}
	all := []method.Record{}
	for id, one := range about {
		name, _ := one["name"].(string)
		all = append(all, method.Record{"id": id, "name": cmp.Or(name, id), "type": "dns", "schema": one})
	}
	slices.SortFunc(all, func(a, b method.Record) int { return cmp.Compare(a["id"].(string), b["id"].(string)) })
	return all, nil
}

// plugins are the ways to show names, as their file has them.
func (d domain) plugins() collection.Collection {
	return collection.Collection{Tree: d.Tree, File: hostcheck.ACMEPlugins, Of: definitions.ACMEPlugins, ID: "id", Noun: "ACME plugin",
		AbsentText: "ACME plugin '%s' not defined: it does not exist"} // Ansible matches the first words, Terraform the last
}

// plugin finds one. The standalone way is there without a section, too.
func (d domain) plugin(id string) (method.Record, error) {
	r, err := d.plugins().Find(id)
	if err != nil && id == standalone {
		_, digest, err := d.plugins().Read()
		return method.Record{"id": id, "type": standalone, "digest": digest}, err
	}
	return r, err
}

// named makes the answer of a plugin. As in Proxmox VE, its data is given in base64 and
// returned as text.
func named(r method.Record) {
	r["plugin"] = r["id"]
	delete(r, "id")
	if text, err := pluginData(r); err == nil {
		r.Put("data", text)
	}
}

// checkingProviders makes a change of the plugins warn of DNS providers that this node lacks.
func (d domain) checkingProviders(change func(context.Context, *method.Call) error) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		if err := change(ctx, c); err != nil {
			return nil, err
		}
		plugins, err := view.Of(d.Tree).Text(hostcheck.ACMEPlugins)
		for _, warning := range hostcheck.MissingDNSProviders(d.root(), plugins) {
			c.Warnf("%s", warning.Error())
		}
		return nil, err
	}
}

func (d domain) aboutPlugins() []method.Method {
	const at = " /cluster/acme/plugins"
	k, modify := d.plugins(), method.On("/", "Sys.Modify")
	changed := k
	changed.Builtin = []section.Parsed{{ID: standalone, Type: standalone}}
	return []method.Method{
		{At: "GET" + at, Tool: "pvenode acme plugin list", Text: "List the ACME challenge plugins, which prove control of a domain to the CA.", Needs: modify, Below: "plugin", Columns: "plugin type api disable nodes validation-delay",
			Keys: schema.Keys{"type": schema.Choice("dns", standalone).Help("List only plugins of this type.")},
			Do: method.Completed(func(ctx context.Context, c *method.Call) (any, error) {
				answer, err := k.List(nil)(ctx, c)
				all, _ := answer.([]method.Record)
				if !slices.ContainsFunc(all, func(r method.Record) bool { return r["id"] == standalone }) && err == nil {
					one, e := d.plugin(standalone)
					all, err = append(all, one), e
				}
				return slices.DeleteFunc(all, func(r method.Record) bool { return c.Has("type") && r["type"] != c.Values["type"] }), err
			}, named)},
		{At: "POST" + at, Tool: "pvenode acme plugin add <type> <id>", Text: "Add an ACME challenge plugin.", Do: d.checkingProviders(k.Add), Needs: modify, Keys: k.Named(k.Keys(false))},
		{At: "GET" + at + "/{id}", Tool: "pvenode acme plugin config <id>", Text: "Show an ACME challenge plugin.", Needs: modify, Columns: "plugin type api data digest disable nodes validation-delay",
			Do: method.Completed(func(_ context.Context, c *method.Call) (any, error) { return d.plugin(c.Values["id"]) }, named)},
		{At: "PUT" + at + "/{id}", Tool: "pvenode acme plugin set <id>", Text: "Change an ACME challenge plugin.", Do: d.checkingProviders(changed.Set), Needs: modify, Keys: k.Keys(true)},
		{At: "DELETE" + at + "/{id}", Tool: "pvenode acme plugin remove <id>", Text: "Delete an ACME challenge plugin.", Do: method.Silent(k.Remove), Needs: modify},
	}
}

func (d domain) aboutCertificates() []method.Method {
	const at = " /nodes/{node}/certificates/acme"
	modify := method.On("/nodes/{node}/certificates", "Sys.Modify")
	force := func(text string) schema.Keys { return schema.Keys{"force": schema.Bool().Else(0).Help(text)} }
	return []method.Method{
		{At: "GET" + at, Text: "List the API paths for the node's ACME certificate.", Below: "name"},
		{At: "POST" + at + "/certificate", Tool: "pvenode acme cert order", Text: "Order a certificate through ACME for the domains in the node's configuration.", OnNode: true, Do: d.certificate(orderTask), Needs: modify, Keys: force("Overwrite the node's existing custom certificate.")},
		{At: "PUT" + at + "/certificate", Tool: "pvenode acme cert renew", Text: "Renew the node's ACME certificate. It is also renewed automatically before it expires.", OnNode: true, Do: d.certificate(renewTask), Needs: modify, Keys: force("Renew the certificate even if it is not due for renewal yet.")},
		{At: "DELETE" + at + "/certificate", Tool: "pvenode acme cert revoke", Text: "Revoke the node's ACME certificate and delete it.", OnNode: true, Do: d.certificate(revokeTask), Needs: modify},
	}
}

// errNone says that there is nothing to renew or revoke.
var errNone = errors.New("no current (custom) certificate found, please order a new certificate")

// certificate refuses what makes no sense, and has the rest done.
func (d domain) certificate(kind string) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		is, err := d.current()
		force := c.Bool("force")
		switch {
		case kind == orderTask && !force && (is != nil || err != nil):
			return nil, method.BadParameter(map[string]string{"force": "Custom certificate exists but 'force' is not set."})
		case kind == orderTask: // whatever is there is replaced
		case err != nil:
			return nil, err
		case is == nil:
			return nil, errNone
		case kind == renewTask && !force && time.Now().Before(due(is)):
			return nil, method.BadParameter(map[string]string{"force": fmt.Sprintf("Certificate is not due before %s, and 'force' is not set.", due(is).Format(time.DateOnly))})
		}
		w, err := d.wish()
		if err != nil {
			return nil, err
		}
		if len(w.names) == 0 {
			return nil, &method.Refusal{Status: http.StatusBadRequest, Text: "ACME domain list in node configuration is missing!"}
		}
		if _, err := d.asked(w.account); err != nil {
			return nil, err
		}
		return d.have(ctx, c, task.Request{Type: kind})
	}
}
