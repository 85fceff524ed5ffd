package acme

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/hostcheck"
)

// acmeShDriver gives the providers of acme.sh the interface of Proxmox's script proxmox-acme.
//
//go:embed provider.sh
var acmeShDriver string

// providerCommand returns the command for the step setup or teardown of the TXT record for a domain. It reads the
// record's text, and then the plugin's lines NAME=VALUE, from standard input.
func (d domain) providerCommand(step, api, domain string) ([]string, error) {
	switch dir := hostcheck.FindDNSProvider(d.root(), api); dir {
	case hostcheck.ProxmoxACME:
		return []string{"/bin/bash", filepath.Join(d.root(), dir, "proxmox-acme"), step, api, domain}, nil
	case hostcheck.ACMESh:
		return []string{"/bin/bash", "-c", acmeShDriver, filepath.Join(d.root(), dir, "acme.sh"), step, api, domain}, nil
	}
	return nil, fmt.Errorf("this node has no script for the DNS provider '%s'; %s", api, hostcheck.DNSProviderAdvice)
}

// describeProviders returns the name and the fields of each installed provider, by its ID.
func (d domain) describeProviders() (map[string]map[string]any, error) {
	all := map[string]map[string]any{}
	scripts, err := filepath.Glob(filepath.Join(d.root(), hostcheck.ACMESh, "dnsapi/dns_*.sh"))
	if err != nil {
		return nil, err
	}
	for _, path := range scripts {
		script, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		api := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(path), "dns_"), ".sh")
		all[api] = describeScript(api, string(script))
	}
	text, err := os.ReadFile(filepath.Join(d.root(), hostcheck.ProxmoxACME, "dns-challenge-schema.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	} else if err != nil {
		return nil, err
	}
	return all, json.Unmarshal(text, &all)
}

// describeScript reads the variable dns_API_info of a provider of acme.sh. Its first line is the
// name, and the indented lines below a heading Options are a variable and its description.
func describeScript(api, script string) map[string]any {
	_, info, _ := strings.Cut(script, "\ndns_"+api+"_info='")
	info, _, _ = strings.Cut(info, "'")
	name, _, _ := strings.Cut(info, "\n")
	_, options, _ := strings.Cut(info, "\nOptions")
	fields := method.Record{}
	for line := range strings.Lines(options) {
		if variable, text, _ := strings.Cut(strings.TrimSpace(line), " "); line[0] == ' ' && text != "" {
			fields[variable] = method.Record{"type": "string", "description": text, "optional": 1}
		}
	}
	return map[string]any{"name": name, "fields": fields}
}
