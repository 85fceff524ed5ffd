package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/view"
)

// A name is how the node shows that one of its names is its own.
type name struct {
	plugin string
	alias  string // the name in DNS where it is shown, if that is another one
}

// A wish is what the settings of a node say of its certificate.
type wish struct {
	account string
	names   map[string]name
}

// settingsPath is the file of these settings.
func (d domain) settingsPath() string { return filepath.Join("nodes", d.Node, "config") }

// wish reads the settings of the node.
func (d domain) wish() (wish, error) {
	text, err := d.Tree.ReadFile(d.settingsPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return wish{}, err
	}
	return d.parseWish(text)
}

// parseWish reads "acme: account=A,domains=NAME;NAME" and "acmedomain0: NAME,plugin=P" to
// "acmedomain5".
func (d domain) parseWish(text []byte) (wish, error) {
	w := wish{account: "default", names: map[string]name{}}
	for _, s := range settings.Parse(string(text)).Settings() {
		if s.Key != "acme" && !strings.HasPrefix(s.Key, "acmedomain") || definitions.Node[s.Key] == nil {
			continue
		}
		v, err := definitions.Node[s.Key].Format.Keys.Read(s.Value)
		if err != nil {
			return w, fmt.Errorf("nodes/%s/config: %s: %w", d.Node, s.Key, err)
		}
		if v["account"] != "" {
			w.account = v["account"]
		}
		for _, domain := range schema.SplitList(v["domains"]) {
			w.names[strings.ToLower(domain)] = name{plugin: standalone}
		}
		if v["domain"] != "" {
			n := name{plugin: v["plugin"], alias: v["alias"]}
			if n.plugin == "" {
				n.plugin = standalone
			}
			w.names[strings.ToLower(v["domain"])] = n
		}
	}
	return w, nil
}

// patience is how long an authority may take from the order to the certificate, besides
// what names in DNS need to be known.
const patience = 15 * time.Minute

// order gets a certificate for all names of the node, and installs it.
func (d domain) order(ctx context.Context, _ task.Request, log *task.Log) error {
	w, err := d.wish()
	if err != nil {
		return err
	}
	a, err := d.account(w.account)
	if err != nil {
		return err
	}
	c, err := d.client(w.account, a)
	if err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(w.names))
	log.Printf("ordering a certificate for %s from %s", strings.Join(names, ", "), a.Directory)
	order, err := c.AuthorizeOrder(ctx, acme.DomainIDs(names...))
	if err != nil {
		return err
	}
	for _, url := range order.AuthzURLs {
		z, err := c.GetAuthorization(ctx, url)
		if err != nil {
			return err
		}
		domain := strings.ToLower(z.Identifier.Value)
		if z.Status == acme.StatusValid {
			log.Printf("%s: already validated", domain)
			continue
		}
		if err := d.show(ctx, c, z, w.names[domain], log); err != nil {
			return fmt.Errorf("%s: %w", domain, err)
		}
		log.Printf("%s: validation succeeded", domain)
	}
	certificates, key, err := issue(ctx, c, order.URI, names)
	if err != nil {
		return err
	}
	log.Printf("installing the certificate")
	_, err = d.Use(ctx, "POST", d.installed(), &method.Call{Caller: method.Administrator, Rights: method.All{},
		Values: schema.Values{"certificates": certificates, "key": key, "force": "1"}})
	return err
}

// installed is where the API has the certificate that counts first.
func (d domain) installed() string { return "/nodes/" + d.Node + "/certificates/custom" }

// issue has the certificate made for a new key.
func issue(ctx context.Context, c *acme.Client, order string, names []string) (certificates, key string, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	o, err := c.WaitOrder(ctx, order)
	if err != nil {
		return "", "", err
	}
	secret, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", "", err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: names}, secret)
	if err != nil {
		return "", "", err
	}
	chain, _, err := c.CreateOrderCert(ctx, o.FinalizeURL, request, true)
	if err != nil { // some authorities need longer, and do not say then which order it was
		if o, e := c.WaitOrder(ctx, order); e == nil && o.CertURL != "" {
			chain, err = c.FetchCert(ctx, o.CertURL, true)
		}
	}
	if err != nil {
		return "", "", err
	}
	var text strings.Builder
	for _, der := range chain {
		text.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	der, err := x509.MarshalPKCS8PrivateKey(secret)
	return text.String(), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), err
}

// current reads the certificate that is installed; nil if there is none.
func (d domain) current() (*x509.Certificate, error) { return d.certificateIn(view.Of(d.Tree)) }

// certificateIn is current for any tree.
func (d domain) certificateIn(v *view.View) (*x509.Certificate, error) {
	path := filepath.Join("nodes", d.Node, endpoint.Certificates[0]+".pem")
	text, err := v.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s: the file contains no PEM-encoded certificate", path)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// revoke has the authority tell everybody that the certificate counts no more, and
// removes it.
func (d domain) revoke(ctx context.Context, _ task.Request, log *task.Log) error {
	w, err := d.wish()
	if err != nil {
		return err
	}
	is, err := d.current()
	if err != nil || is == nil {
		return errors.Join(err, errNone)
	}
	if time.Now().Before(is.NotAfter) {
		a, err := d.account(w.account)
		if err != nil {
			return err
		}
		c, err := d.client(w.account, a)
		if err != nil {
			return err
		}
		log.Printf("revoking the certificate")
		if err := c.RevokeCert(ctx, nil, is.Raw, acme.CRLReasonUnspecified); err != nil {
			return err
		}
	}
	log.Printf("deleting the certificate: the node uses the certificate from the cluster's CA again")
	_, err = d.Use(ctx, "DELETE", d.installed(), &method.Call{Caller: method.Administrator, Rights: method.All{}, Values: schema.Values{}})
	return err
}
