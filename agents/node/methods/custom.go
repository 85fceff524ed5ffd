package methods

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
)

// custom are the methods about a certificate of the administrator's. The API uses it from
// the next connection on.
func (d domain) custom() []method.Method {
	modify := method.On("/nodes/{node}/certificates", "Sys.Modify")
	const at = " /nodes/{node}/certificates/custom"
	return []method.Method{
		{At: "POST" + at, Tool: "pvenode cert set <certificates> <key>", Text: "Upload a custom TLS certificate for a node.", OnNode: true, Do: d.setCertificate, Needs: modify,
			Columns: "filename fingerprint subject issuer notafter", Keys: schema.Keys{
				"certificates": schema.Named("pem-certificate-chain").Must().Help("The certificate in PEM format, followed by its chain of intermediate certificates."),
				"key":          schema.Named("pem-string").Help("The private key in PEM format. Omit it to keep the current key."),
				"force":        schema.Bool().Else(0).Help("Overwrite the node's existing custom certificate."),
				"restart":      schema.Bool().Else(0).Help("Accepted for compatibility; no restart is needed."),
			}},
		{At: "DELETE" + at, Tool: "pvenode cert delete <restart>", Text: "Delete the node's custom certificate. The node then uses the certificate from the cluster's CA again.", OnNode: true, Do: method.Silent(d.dropCertificate), Needs: modify,
			Keys: schema.Keys{"restart": schema.Bool().Else(0).Help("Accepted for compatibility; no restart is needed.")}},
	}
}

// own is a file of the certificate that counts first.
func (d domain) own(ending string) string {
	return filepath.Join("nodes", d.Node, endpoint.Certificates[0]+ending)
}

func (d domain) setCertificate(_ context.Context, c *method.Call) (any, error) {
	certificates, key := strings.TrimSpace(c.Values["certificates"])+"\n", c.Values["key"]
	if _, err := d.Tree.Stat(d.own(".pem")); err == nil && !c.Bool("force") {
		return nil, method.BadParameter(map[string]string{"force": "Custom certificate exists but 'force' is not set."})
	}
	if key == "" {
		text, err := d.Tree.ReadFile(d.own(".key"))
		if errors.Is(err, fs.ErrNotExist) {
			return nil, method.BadParameter(map[string]string{"key": "a key is required, because the node has no custom certificate yet"})
		}
		if err != nil {
			return nil, err
		}
		key = string(text)
	}
	key = strings.TrimSpace(key) + "\n"
	if _, err := tls.X509KeyPair([]byte(certificates), []byte(key)); err != nil {
		return nil, method.BadParameter(map[string]string{"certificates": strings.TrimPrefix(err.Error(), "tls: ")})
	}
	// Whoever connects between the two is served with the certificate of the cluster.
	if err := d.Tree.Remove(d.own(".pem")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := errors.Join(d.Tree.Save(d.own(".key"), []byte(key)), d.Tree.Save(d.own(".pem"), []byte(certificates))); err != nil {
		return nil, err
	}
	one, err := examine([]byte(certificates))
	if err != nil {
		return nil, err
	}
	one["filename"] = filepath.Base(d.own(".pem"))
	return one, nil
}

func (d domain) dropCertificate(context.Context, *method.Call) error {
	for _, ending := range []string{".pem", ".key"} {
		if err := d.Tree.Remove(d.own(ending)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("certificate: %w", err)
		}
	}
	return nil
}
