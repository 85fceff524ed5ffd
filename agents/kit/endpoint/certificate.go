package endpoint

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"etcpve/cfs/format/pveproxy"
	"etcpve/cfs/layout/pvefs"
)

// CertificateOf returns a function that gives the present certificate of a node, which may be renewed
// at any time. One that cannot be used is logged, and the next counts. Nobody may change the result.
// The settings file is /etc/default/pveproxy, which may name a key outside the tree.
func CertificateOf(tree pvefs.Tree, node, settingsFile string, log *slog.Logger) func() (*tls.Certificate, error) {
	pairs := &keyPairs{tree: tree}
	return func() (*tls.Certificate, error) {
		custom, cluster := tree.Path("nodes", node, Certificates[0]), tree.Path("nodes", node, Certificates[1])
		settings, _ := os.ReadFile(settingsFile) // an absent file names none, and an unreadable one closes the API's port
		keyFile := pveproxy.Parse(string(settings)).KeyFile
		for _, paths := range [][2]string{{custom + ".pem", keyFile}, {custom + ".pem", custom + ".key"}, {cluster + ".pem", cluster + ".key"}} {
			if paths[1] == "" {
				continue
			}
			c, err := pairs.load(paths[0], paths[1])
			if err == nil {
				return c, nil
			}
			if !errors.Is(err, os.ErrNotExist) {
				log.Warn("certificate of the node", "path", paths[0], "key", paths[1], "err", err)
			}
		}
		return nil, errors.New("the node has no certificate: see 'pvecm updatecerts'")
	}
}

// keyPairs saves checking the same private key for each connection.
type keyPairs struct {
	tree pvefs.Tree
	last atomic.Pointer[keyPair]
}

type keyPair struct {
	chain, key string
	parsed     tls.Certificate
}

// read reads a file that need not be in the tree.
func (p *keyPairs) read(path string) (string, error) {
	if name, isInTree := strings.CutPrefix(filepath.Clean(path), p.tree.Path()+"/"); isInTree {
		return p.tree.ReadString(name)
	}
	content, err := os.ReadFile(path)
	return string(content), err
}

func (p *keyPairs) load(chainFile, keyFile string) (*tls.Certificate, error) {
	chain, err := p.read(chainFile)
	if err != nil {
		return nil, err
	}
	key, err := p.read(keyFile)
	if err != nil {
		return nil, err
	}
	if last := p.last.Load(); last != nil && last.chain == chain && last.key == key {
		return &last.parsed, nil
	}
	pair := &keyPair{chain: chain, key: key}
	if pair.parsed, err = tls.X509KeyPair([]byte(chain), []byte(key)); err != nil {
		return nil, err
	}
	p.last.Store(pair)
	return &pair.parsed, nil
}
