package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/node/hostconfig"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/layout"
)

// settings are the methods about what is set on a node: in its file of the tree, and in
// those of the machine.
func (d domain) settings() []method.Method {
	audit, modify := method.On("/nodes/{node}", "Sys.Audit"), method.On("/nodes/{node}", "Sys.Modify")
	return []method.Method{
		{At: "GET /nodes/{node}/config", Tool: "pvenode config get", Text: "Show the configuration of a node.", OnNode: true, Do: d.config, Needs: method.On("/", "Sys.Audit"),
			Keys: schema.Keys{"property": schema.Choice(slices.Sorted(maps.Keys(definitions.Node))...).Else("all").Help("Return only this setting.")}},
		{At: "PUT /nodes/{node}/config", Tool: "pvenode config set", Text: "Change the configuration of a node.", OnNode: true, Do: method.Silent(d.setConfig), Needs: method.On("/", "Sys.Modify"),
			Keys: definitions.Node.With(schema.Keys{
				"delete": schema.KeysToDelete(),
				"digest": schema.Digest(40),
			})},
		{At: "GET /nodes/{node}/dns", Text: "Show the DNS servers and the search domain of a node.", OnNode: true, Do: d.dns, Needs: audit},
		{At: "PUT /nodes/{node}/dns", Text: "Set the DNS servers and the search domain of a node.", OnNode: true, Do: method.Silent(d.setDNS), Needs: modify, Keys: schema.Keys{
			"dns1":   schema.Named("ip").Help("IP address of the first DNS server."),
			"dns2":   schema.Named("ip").Help("IP address of the second DNS server."),
			"dns3":   schema.Named("ip").Help("IP address of the third DNS server."),
			"search": schema.Text().Must().Help("The DNS search domain, which is appended to short host names."),
		}},
		{At: "GET /nodes/{node}/hosts", Text: "Read the /etc/hosts file of a node.", OnNode: true, Do: d.hosts, Needs: method.On("/", "Sys.Audit")},
		{At: "POST /nodes/{node}/hosts", Text: "Replace the /etc/hosts file of a node.", OnNode: true, Do: method.Silent(d.setHosts), Needs: modify, Keys: schema.Keys{
			"data":   schema.Text().Must().Help("The whole content of /etc/hosts."),
			"digest": schema.Digest(64),
		}},
		{At: "PUT /nodes/{node}/time", Text: "Set the time zone of a node.", OnNode: true, Do: method.Silent(d.setZone), Needs: modify, Keys: schema.Keys{
			"timezone": schema.Text().Must().Help("Name of the time zone, such as Europe/Vienna."),
		}},
	}
}

// errModified refuses a change of what somebody else has changed.
var errModified = errors.New("detected modified configuration - file changed by other user? Try again")

func (d domain) configPath() string { return filepath.Join("nodes", d.Node, "config") }

func (d domain) config(_ context.Context, c *method.Call) (any, error) {
	text, err := d.Tree.ReadFile(d.configPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file := settings.Parse(string(text))
	r := method.Record{"digest": layout.Digest(text)}
	for _, s := range file.Settings() {
		r[s.Key] = method.Typed(definitions.Node[s.Key], s.Value)
	}
	r.Put("description", file.Description())
	if only := c.Values["property"]; only != "" && only != "all" {
		maps.DeleteFunc(r, func(key string, _ any) bool { return key != only })
	}
	return r, nil
}

func (d domain) setConfig(ctx context.Context, c *method.Call) error {
	return d.Tree.Edit(ctx, d.configPath(), func(text string) (string, error) {
		if digest := c.Values["digest"]; digest != "" && digest != layout.Digest(text) {
			return "", errModified
		}
		file := settings.Parse(text)
		for _, key := range schema.SplitList(c.Values["delete"]) {
			if definitions.Node[key] == nil {
				return "", method.BadParameter(map[string]string{"delete": fmt.Sprintf("unknown option '%s'", key)})
			}
			if key == "description" {
				file.Describe("")
			}
			file.Delete(key)
		}
		for _, key := range slices.Sorted(maps.Keys(c.Values)) {
			switch value := c.Values[key]; key {
			case "delete", "digest", "node":
			case "description":
				file.Describe(value)
			default:
				if err := file.Set(key, value); err != nil {
					return "", err
				}
			}
		}
		return file.String(), nil
	})
}

// etc is the place of a file of the machine's own.
func (d domain) etc(name string) string { return d.files().Local(name) }

// root is the root of the node's file system.
func (d domain) root() string { return filepath.Dir(d.etc("")) }

func (d domain) files() hostconfig.Files {
	return hostconfig.Files{Tree: d.Tree, Node: d.Node, Etc: d.Etc, StateDir: d.HostState}
}

// dns reads resolv.conf(5).
func (d domain) dns(context.Context, *method.Call) (any, error) {
	text, err := os.ReadFile(d.etc(hostfiles.Resolver))
	if err != nil {
		return nil, err
	}
	r, servers := method.Record{}, 0
	for line := range strings.Lines(string(text)) {
		switch words := strings.Fields(line); {
		case len(words) < 2:
		case words[0] == "search" || words[0] == "domain":
			r["search"] = words[1]
		case words[0] == "nameserver" && servers < 3:
			servers++
			r[fmt.Sprintf("dns%d", servers)] = words[1]
		}
	}
	return r, nil
}

// setDNS replaces the servers and the domain, and keeps all other lines.
func (d domain) setDNS(ctx context.Context, c *method.Call) error {
	if strings.ContainsAny(c.Values["search"], "\r\n") {
		return method.BadParameter(map[string]string{"search": "expected a single domain name"})
	}
	return d.files().Edit(ctx, hostfiles.Resolver, func(text string) (string, error) {
		var b strings.Builder
		fmt.Fprintf(&b, "search %s\n", c.Values["search"])
		for _, key := range []string{"dns1", "dns2", "dns3"} {
			if c.Values[key] != "" {
				fmt.Fprintf(&b, "nameserver %s\n", c.Values[key])
			}
		}
		for line := range strings.Lines(text) {
			if words := strings.Fields(line); len(words) > 0 && !slices.Contains([]string{"search", "domain", "nameserver"}, words[0]) {
				b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
			}
		}
		return b.String(), nil
	}, c.Warnf)
}

func (d domain) hosts(context.Context, *method.Call) (any, error) {
	text, err := os.ReadFile(d.etc(hostfiles.Hosts))
	return method.Record{"data": string(text), "digest": layout.Digest(text)}, err
}

func (d domain) setHosts(ctx context.Context, c *method.Call) error {
	return d.files().Edit(ctx, hostfiles.Hosts, func(text string) (string, error) {
		if digest := c.Values["digest"]; digest != "" && digest != layout.Digest(text) {
			return "", errModified
		}
		if refused, _ := hostfiles.CheckHosts(c.Values["data"]); len(refused) > 0 {
			return "", method.BadParameter(map[string]string{"data": fmt.Sprintf("line %d: %s", refused[0].Line, refused[0].Message)})
		}
		return c.Values["data"], nil
	}, c.Warnf)
}

func (d domain) setZone(ctx context.Context, c *method.Call) error {
	if err := hostconfig.CheckZone(c.Values["timezone"]); err != nil {
		return method.BadParameter(map[string]string{"timezone": err.Error()})
	}
	return d.files().Edit(ctx, hostfiles.Timezone, func(string) (string, error) { return c.Values["timezone"] + "\n", nil }, c.Warnf)
}
