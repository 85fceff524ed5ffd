package acme

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/schema"
)

// standalone is the plugin that is there without being defined: this node answers on port
// 80 for as long as the authority asks.
const standalone = "standalone"

// A proof is what shows one name to an authority.
type proof struct {
	domain
	client    *acme.Client
	asked     *acme.Authorization
	challenge *acme.Challenge
	at        string // the name in DNS where it is shown
	plugin    method.Record
	log       *task.Log
}

// show convinces the authority that a name is this node's.
func (d domain) show(ctx context.Context, c *acme.Client, z *acme.Authorization, n name, log *task.Log) error {
	plugin, err := d.plugin(n.plugin)
	if err != nil {
		return err
	}
	if plugin["disable"] == 1 {
		return fmt.Errorf("ACME plugin '%s' is disabled", n.plugin)
	}
	if nodes, ok := plugin["nodes"].(string); ok && !slices.Contains(schema.SplitList(nodes), d.Node) {
		return fmt.Errorf("ACME plugin '%s' is not enabled for this node", n.plugin)
	}
	p := proof{domain: d, client: c, asked: z, at: cmp.Or(n.alias, z.Identifier.Value), plugin: plugin, log: log}
	kind, way := "http-01", p.answer
	if plugin["type"] == "dns" {
		kind, way = "dns-01", p.publish
	}
	i := slices.IndexFunc(z.Challenges, func(c *acme.Challenge) bool { return c.Type == kind })
	if i < 0 {
		return fmt.Errorf("the CA does not offer the challenge type %s", kind)
	}
	p.challenge = z.Challenges[i]
	return way(ctx)
}

// convince asks the authority to look, and waits for what it says.
func (p *proof) convince(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := p.client.Accept(ctx, p.challenge); err != nil {
		return err
	}
	_, err := p.client.WaitAuthorization(ctx, p.asked.URI)
	return err
}

// answer shows a name over HTTP.
func (p *proof) answer(ctx context.Context) error {
	text, err := p.client.HTTP01ChallengeResponse(p.challenge.Token)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", cmp.Or(p.Listen, ":80"))
	if err != nil {
		return fmt.Errorf("cannot listen on port 80 for the HTTP-01 challenge: %w", err)
	}
	p.log.Printf("%s: serving the HTTP-01 challenge on %s", p.asked.Identifier.Value, l.Addr())
	pages := http.NewServeMux()
	pages.HandleFunc("GET "+p.client.HTTP01ChallengePath(p.challenge.Token), func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, text) // or the authority says so
	})
	s := &http.Server{Handler: pages, ReadHeaderTimeout: 10 * time.Second, MaxHeaderBytes: 16 << 10}
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(l) }()
	err = errors.Join(p.convince(ctx), s.Close())
	<-ended
	return err
}

// publish shows a name by a record in DNS, which is removed afterwards.
func (p *proof) publish(ctx context.Context) error {
	text, err := p.client.DNS01ChallengeRecord(p.challenge.Token)
	if err != nil {
		return err
	}
	p.log.Printf("%s: adding the TXT record _acme-challenge.%s", p.asked.Identifier.Value, p.at)
	defer func() { // even where it was not added, or only half
		clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		if e := p.record(clean, "teardown", text); e != nil {
			p.log.Warnf("the TXT record _acme-challenge.%s may not have been removed: %v", p.at, e)
		}
	}()
	if err := p.record(ctx, "setup", text); err != nil {
		return err
	}
	delay := 30
	if set, ok := p.plugin["validation-delay"]; ok {
		if delay, err = strconv.Atoi(fmt.Sprintf("%s", set)); err != nil {
			return err
		}
	}
	p.log.Printf("%s: waiting %d seconds for DNS propagation", p.asked.Identifier.Value, delay)
	if err := wait.Sleep(ctx, time.Duration(delay)*time.Second); err != nil {
		return err
	}
	return p.convince(ctx)
}

// nobody runs a program that knows no more than it is told: others have written it.
var nobody = []string{"setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups", "--reset-env", "--"}

// record adds or removes a TXT record: at a server that takes updates (RFC 2136), or by the
// script of the provider for all others.
func (p *proof) record(ctx context.Context, step, text string) error {
	api := fmt.Sprint(p.plugin["api"])
	data, err := pluginData(p.plugin)
	if err != nil {
		return err
	}
	var argv []string
	var input string
	if api == "nsupdate" {
		options, orders, err := update(step, data, p.at, text)
		if err != nil {
			return err
		}
		argv, input = append([]string{"nsupdate"}, options...), orders
	} else {
		if argv, err = p.providerCommand(step, api, p.at); err != nil {
			return err
		}
		input = text + "\n"
		if data != "" {
			input += strings.TrimSuffix(data, "\n") + "\n"
		}
	}
	out, err := p.Run.Run(ctx, host.Command{Argv: append(slices.Clone(nobody), argv...), Stdin: []byte(input)})
	for line := range strings.Lines(string(out)) {
		p.log.Printf("%s", strings.TrimRight(line, "\n"))
	}
	return err
}

// pluginData returns the lines NAME=VALUE of a plugin. They are stored in base64: Proxmox VE
// writes the URL-safe alphabet without padding, API clients send the standard one.
func pluginData(plugin method.Record) (string, error) {
	stored, _ := plugin["data"].(string) // some scripts need none
	unpadded := strings.TrimRight(strings.TrimSpace(stored), "=")
	if strings.Contains(unpadded, "=") { // one NAME=VALUE, written into the file as it is
		return stored, nil
	}
	text, err := base64.RawStdEncoding.DecodeString(strings.NewReplacer("-", "+", "_", "/").Replace(unpadded))
	if err != nil {
		return "", fmt.Errorf("ACME plugin '%v': data: expected lines NAME=VALUE in base64: %w", plugin["id"], err)
	}
	return string(text), nil
}

// update makes the orders for nsupdate(1). The data are lines NAME=VALUE, with the
// names that acme.sh uses.
func update(step, data, at, text string) (options []string, orders string, err error) {
	set := map[string]string{"NSUPDATE_SERVER": "localhost", "NSUPDATE_SERVER_PORT": "53"}
	for line := range strings.Lines(data) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if strings.HasPrefix(key, "NSUPDATE_") && strings.ContainsAny(value, " \t") {
			return nil, "", fmt.Errorf("data: %s: expected one word", key)
		}
		set[key] = strings.Trim(value, `"'`)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "server %s %s\n", set["NSUPDATE_SERVER"], set["NSUPDATE_SERVER_PORT"])
	if zone := set["NSUPDATE_ZONE"]; zone != "" {
		fmt.Fprintf(&b, "zone %s\n", zone)
	}
	if step == "setup" {
		fmt.Fprintf(&b, "update add _acme-challenge.%s. 60 in txt %q\n", at, text)
	} else {
		fmt.Fprintf(&b, "update delete _acme-challenge.%s. in txt %q\n", at, text)
	}
	b.WriteString("send\n")
	if key := set["NSUPDATE_KEY"]; key != "" {
		options = []string{"-k", key}
	}
	return options, b.String(), nil
}
