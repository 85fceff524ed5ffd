package endpoint

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"etcpve/agents/kit/reading"
)

// CertificateOf returns a function that gives the present certificate of a node, which may be renewed
// at any time. One that cannot be used is logged, and the next counts. Nobody may change the result.
func CertificateOf(tree, node string, log *slog.Logger) func() (*tls.Certificate, error) {
	pairs := &keyPairs{}
	pairs.files.Parse = func(_ string, text []byte) string { return string(text) }
	return func() (*tls.Certificate, error) {
		for _, name := range Certificates {
			c, err := pairs.load(filepath.Join(tree, "nodes", node, name))
			if err == nil {
				return c, nil
			}
			if !errors.Is(err, os.ErrNotExist) {
				log.Warn("certificate of the node", "path", name+".pem", "err", err)
			}
		}
		return nil, errors.New("the node has no certificate: see 'pvecm updatecerts'")
	}
}

// keyPairs saves reading and checking the same private key for each connection.
type keyPairs struct {
	files reading.Files[string]
	last  atomic.Pointer[keyPair]
}

type keyPair struct {
	chain, key string
	parsed     tls.Certificate
}

// load returns the pair in the files stem.pem and stem.key.
func (p *keyPairs) load(stem string) (*tls.Certificate, error) {
	chain, err := p.files.Read(stem + ".pem")
	if err != nil {
		return nil, err
	}
	key, err := p.files.Read(stem + ".key")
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
