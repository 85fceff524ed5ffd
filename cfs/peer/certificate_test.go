package peer

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"math/big"
	"strings"
	"sync"
	"testing"
	"time"
)

// A journal is a log that a test reads.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

// TestAnEndedCertificateIsNamed: the stream is refused, and the log says which certificate
// it is, when it ended and which clock may be the reason, once.
func TestAnEndedCertificateIsNamed(t *testing.T) {
	c, a := &cluster{addresses: map[string]string{}}, newAuthority(t)
	end := time.Now().Add(-time.Hour)
	cert, key := sign(t, &x509.Certificate{SerialNumber: big.NewInt(3), Subject: pkix.Name{CommonName: "old"}, NotAfter: end}, a.cert, a.key)
	identity := a.identity(t, "old")
	identity.Certificate = tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key}
	_, _, at := start(t, c, "old", identity)
	mine := a.identity(t, "n1")
	mine.Doubt = func(node string) string { return "the clock of " + node + " is wrong" }
	p, _, own := start(t, c, "n1", mine)
	var log journal
	p.log = slog.New(slog.NewTextHandler(&log, nil))
	c.set("old", at)
	c.set("n1", own)
	send(t, p, "old", "x")
	want := "the certificate of node old expired on " + end.UTC().Format(time.DateTime) + " UTC, but the clock of old is wrong"
	for deadline := time.Now().Add(patience); !strings.Contains(log.String(), want); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("log has %q, want %q", log.String(), want)
		}
	}
	time.Sleep(3 * redialFirst) // some more attempts
	if n := strings.Count(log.String(), "node refused"); n != 1 {
		t.Errorf("said %d times", n)
	}
}
