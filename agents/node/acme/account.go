package acme

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"golang.org/x/crypto/acme"

	"etcpve/agents/kit/lock"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

// accountBits is the length of an account's key, which is RSA: Proxmox VE reads no other.
const accountBits = 4096

// An account is a file of priv/acme, as Proxmox VE writes it. One without a location has
// not been registered yet.
type account struct {
	Account   map[string]any `json:"account,omitempty"` // as the authority has it
	Binding   *binding       `json:"binding,omitempty"` // until it is registered
	Debug     any            `json:"debug,omitempty"`
	Directory string         `json:"directory,omitempty"`
	Key       string         `json:"key,omitempty"`
	Location  string         `json:"location,omitempty"`
	Terms     string         `json:"tos,omitempty"`
}

// A binding says to the authority whose customer the account is.
type binding struct{ ID, Key string }

func (a *account) save(tree pvefs.Tree, path string) error {
	text, err := json.MarshalIndent(a, "", "   ")
	if err != nil {
		return err
	}
	return tree.Save(path, append(text, '\n'))
}

// account reads an account.
func (d domain) account(name string) (*account, error) {
	text, err := d.Tree.ReadFile(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("ACME account '%s' does not exist", name)
	}
	a := &account{}
	if err == nil {
		err = json.Unmarshal(text, a)
	}
	if err != nil {
		return nil, fmt.Errorf("priv/acme/%s: %w", name, err)
	}
	return a, nil
}

// asked is the account that a parameter names.
func (d domain) asked(name string) (*account, error) {
	if _, err := d.Tree.Stat(d.path(name)); errors.Is(err, fs.ErrNotExist) {
		return nil, method.BadParameter(map[string]string{"name": fmt.Sprintf("ACME account config file '%s' does not exist.", name)})
	}
	return d.account(name)
}

// accounts lists the accounts by name. Others that lie there have a name which is none.
func (d domain) accounts() ([]string, error) {
	entries, err := d.Tree.ReadDir(d.path(""))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if schema.CheckFormat("pve-configid", e.Name()) == nil {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// client speaks for an account.
func (d domain) client(name string, a *account) (*acme.Client, error) {
	block, _ := pem.Decode([]byte(a.Key))
	if block == nil || a.Location == "" {
		return nil, fmt.Errorf("priv/acme/%s: the ACME account is not registered with the CA; register it again", name)
	}
	c := d.ask(a.Directory)
	c.KID = acme.KeyID(a.Location)
	key, err := x509.ParsePKCS1PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("priv/acme/%s: key: %w", name, err)
	}
	c.Key = key
	return c, nil
}

// learn takes over what the authority says of an account.
func (a *account) learn(is *acme.Account) {
	if a.Account == nil {
		a.Account = map[string]any{}
	}
	a.Account["status"], a.Account["contact"] = is.Status, is.Contact
	if is.OrdersURL != "" {
		a.Account["orders"] = is.OrdersURL
	}
}

// register makes the key of an account and tells the authority.
func (d domain) register(ctx context.Context, r task.Request, log *task.Log) error {
	name := r.Params[keyAccount]
	err := lock.With(ctx, d.Tree, "acme-"+name, func(ctx context.Context) error {
		a, err := d.account(name)
		if err != nil {
			return err
		}
		log.Printf("generating the ACME account key")
		key, err := rsa.GenerateKey(rand.Reader, accountBits)
		if err != nil {
			return err
		}
		wish := &acme.Account{Contact: contacts(r.Params[keyContact])}
		if a.Binding != nil {
			secret, err := base64.RawURLEncoding.DecodeString(a.Binding.Key)
			if err != nil {
				return fmt.Errorf("eab-hmac-key: %w", err)
			}
			wish.ExternalAccountBinding = &acme.ExternalAccountBinding{KID: a.Binding.ID, Key: secret}
		}
		log.Printf("registering with %s", a.Directory)
		c := d.ask(a.Directory)
		c.Key = key
		is, err := c.Register(ctx, wish, func(string) bool { return a.Terms != "" })
		if err != nil {
			return fmt.Errorf("registration failed: %w", err)
		}
		a.learn(is)
		a.Location, a.Binding = is.URI, nil
		a.Key = string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
		log.Printf("registered as %s", a.Location)
		return a.save(d.Tree, d.path(name))
	})
	if err != nil {
		if a, e := d.account(name); e == nil && a.Location == "" {
			err = errors.Join(err, d.Tree.Remove(d.path(name)))
		}
	}
	return err
}

func contacts(list string) (urls []string) {
	for _, address := range schema.SplitList(list) {
		urls = append(urls, "mailto:"+address)
	}
	return urls
}

// change does something with a registered account, and saves what has come of it.
func (d domain) change(ctx context.Context, name string, do func(context.Context, *acme.Client, *account) error) error {
	return lock.With(ctx, d.Tree, "acme-"+name, func(ctx context.Context) error {
		a, err := d.account(name)
		if err != nil {
			return err
		}
		c, err := d.client(name, a)
		if err != nil {
			return err
		}
		if err := do(ctx, c, a); err != nil {
			return err
		}
		return a.save(d.Tree, d.path(name))
	})
}

// update tells the authority of another contact, or only asks what it knows.
func (d domain) update(ctx context.Context, r task.Request, log *task.Log) error {
	return d.change(ctx, r.Params[keyAccount], func(ctx context.Context, c *acme.Client, a *account) error {
		if _, err := c.Discover(ctx); err != nil {
			return err
		}
		is, err := c.UpdateReg(ctx, &acme.Account{Contact: contacts(r.Params[keyContact])})
		if err != nil {
			return err
		}
		log.Printf("account status: %s, contact: %q", is.Status, is.Contact)
		a.learn(is)
		return nil
	})
}

// deactivate ends an account for good. Its file stays under another name, since the
// certificates that it has got can still be revoked with its key.
func (d domain) deactivate(ctx context.Context, r task.Request, log *task.Log) error {
	name := r.Params[keyAccount]
	err := d.change(ctx, name, func(ctx context.Context, c *acme.Client, a *account) error {
		if err := c.DeactivateReg(ctx); err != nil {
			return err
		}
		a.learn(&acme.Account{Status: acme.StatusDeactivated, Contact: contactsOf(a)})
		return nil
	})
	if err != nil {
		return err
	}
	for i := 0; ; i++ {
		aside := d.path(fmt.Sprintf("_deactivated_%s_%d", name, i))
		if _, err := d.Tree.Stat(aside); errors.Is(err, fs.ErrNotExist) {
			log.Printf("keeping the account's file as %s", d.Tree.Path(aside))
			return d.Tree.Rename(d.path(name), aside)
		}
	}
}

func contactsOf(a *account) (urls []string) {
	list, _ := a.Account["contact"].([]any)
	for _, one := range list {
		urls = append(urls, fmt.Sprint(one))
	}
	return slices.Clip(urls)
}
