package hostcheck

import (
	"fmt"
	"os"
	"path/filepath"

	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
)

// ACMEPlugins is the file with the plugins for ACME challenges.
const ACMEPlugins = "priv/acme/plugins.cfg"

// The directories of the packages that have scripts for DNS providers.
const (
	ProxmoxACME = "/usr/share/proxmox-acme"
	ACMESh      = "/usr/share/acme.sh"
)

// DNSProviderAdvice says where to get those scripts.
const DNSProviderAdvice = "install the package acme.sh of Debian 13, or Proxmox's libproxmox-acme-plugins"

func providerScript(dir, api string) string { return filepath.Join(dir, "dnsapi", "dns_"+api+".sh") }

// FindDNSProvider returns ProxmoxACME or ACMESh, whichever has a provider on the machine below root, or "".
func FindDNSProvider(root, api string) string {
	for _, dir := range []string{ProxmoxACME, ACMESh} {
		if _, err := os.Stat(filepath.Join(root, providerScript(dir, api))); err == nil {
			return dir
		}
	}
	return ""
}

// MissingDNSProviders returns a warning for each enabled plugin whose provider the machine below root lacks.
func MissingDNSProviders(root, plugins string) (warnings []text.Error) {
	for _, s := range section.ParseDocument(plugins, "").Sections {
		api, _ := s.Get("api")
		if api == "" || api == "nsupdate" || s.IsTrue("disable") || FindDNSProvider(root, api) != "" {
			continue
		}
		message := fmt.Sprintf("the file is missing, so orders with the ACME plugin '%s' fail; %s", s.ID, DNSProviderAdvice)
		warnings = append(warnings, text.Error{File: providerScript(ACMESh, api), Message: message})
	}
	return warnings
}
