package peer

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"
)

// An Untimely error refuses a member whose certificate is right but for the time.
type Untimely struct {
	Node        string
	From, Until time.Time
	Now         time.Time // by the clock here
	Doubt       string    // why it may only seem so
}

func (e *Untimely) Error() string {
	text := fmt.Sprintf("the certificate of node %s expired on %s UTC", e.Node, e.Until.UTC().Format(time.DateTime))
	if e.Now.Before(e.From) {
		text = fmt.Sprintf("the certificate of node %s is not valid before %s UTC", e.Node, e.From.UTC().Format(time.DateTime))
	}
	if e.Doubt != "" {
		text += ", but " + e.Doubt
	}
	return text
}

// nodeOf returns the node that a certificate of the cluster's authority was
// made for: its common name up to the first dot, as PVE names nodes.
func (i Identity) nodeOf(chain [][]byte) (string, error) {
	if len(chain) == 0 {
		return "", errors.New("the peer sent no certificate")
	}
	cert, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return "", err
	}
	node, _, _ := strings.Cut(cert.Subject.CommonName, ".")
	if !i.Signed(cert) {
		return "", fmt.Errorf("certificate of node %q: not signed by this cluster's CA", node)
	}
	if i.HasKey != nil && !i.HasKey(node, cert.RawSubjectPublicKeyInfo) {
		return "", fmt.Errorf("certificate of node %q: another machine has joined under this name", node)
	}
	now := time.Now()
	if i.Now != nil {
		now = i.Now()
	}
	if now.After(cert.NotAfter) || now.Before(cert.NotBefore) {
		e := &Untimely{Node: node, From: cert.NotBefore, Until: cert.NotAfter, Now: now}
		if i.Doubt != nil {
			e.Doubt = i.Doubt(node)
		}
		return "", e
	}
	return node, nil
}

// Signed reports whether a certificate is of one of the authorities.
func (i Identity) Signed(cert *x509.Certificate) bool {
	for _, a := range i.Authorities {
		if cert.CheckSignatureFrom(a) == nil {
			return true
		}
	}
	return false
}

// untimely reports whether a stream was refused for the time of a certificate, and logs
// it when it is news: it may be tried again every second.
func (p *Peers) untimely(err error) bool {
	e, ok := errors.AsType[*Untimely](err)
	if !ok {
		return false
	}
	p.mu.Lock()
	news := p.said[e.Node] != e.Error()
	p.said[e.Node] = e.Error()
	p.mu.Unlock()
	if news {
		p.log.Error("node refused", "node", e.Node, "err", e)
	}
	return true
}
