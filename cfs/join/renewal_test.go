package join

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"testing"
	"time"
)

// TestAuthorityIsRenewedBeforeItsCertificatesEnd: whoever knows the old one only, and
// whoever knows the new one only, takes what either has signed.
func TestAuthorityIsRenewedBeforeItsCertificatesEnd(t *testing.T) {
	a := authority(t)
	if same, err := a.Renewed(now.Add(7 * 365 * 24 * time.Hour)); err != nil || same != a {
		t.Errorf("renewed too early: %v", err)
	}
	late := now.Add(authorityValid - nodeValid)
	b, err := a.Renewed(late)
	if err != nil || b == a {
		t.Fatalf("not renewed: %v", err)
	}
	if left := b.cert.NotAfter.Sub(late); left != authorityValid {
		t.Errorf("valid for %v", left)
	}
	again, err := b.Renewed(late)
	if err != nil || again != b {
		t.Errorf("renewed again: %v", err)
	}
	for _, known := range []*Authority{a, b} {
		for _, by := range []*Authority{a, b} {
			pool := x509.NewCertPool()
			pool.AddCert(known.cert)
			cert := issue(t, by, "n1", "")
			if _, err := cert.Verify(x509.VerifyOptions{Roots: pool, CurrentTime: known.cert.NotBefore.Add(2 * time.Hour)}); err != nil && known == a {
				t.Error(err)
			}
			if !known.Signed(cert) {
				t.Error("a certificate of the same key is refused")
			}
		}
	}
}

func TestOwnAuthoritiesAreLeftAlone(t *testing.T) {
	theirs := authority(t)
	own := *theirs.cert
	own.Subject.CommonName, own.RawSubject = "Example Corp", nil
	der, err := x509.CreateCertificate(rand.Reader, &own, &own, theirs.key.Public(), theirs.key)
	if err != nil {
		t.Fatal(err)
	}
	if theirs.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	if same, err := theirs.Renewed(theirs.cert.NotAfter); err != nil || same != theirs {
		t.Errorf("renewed: %v", err)
	}
	if a := authority(t); a.Made(issue(t, theirs, "n1", "")) || !a.Made(issue(t, authority(t), "n1", "")) {
		t.Error("whose certificates are left alone is mixed up")
	}
}

// TestAMemberGetsANewCertificateByWhatItHas lets a node come back after three years.
func TestAMemberGetsANewCertificateByWhatItHas(t *testing.T) {
	d, v := newDoorman(t)
	w, keyText, err := Ask(t.Context(), request(), testKey(t), d.contact, now)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ParseKey(keyText)
	if err != nil {
		t.Fatal(err)
	}
	old, err := ParseCertificate(w.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	later := now.Add(3 * 365 * 24 * time.Hour)
	d.Now = func() time.Time { return later }
	contact := func(body []byte) ([]byte, error) { return d.contact(t.Context(), body) }
	r, err := AskRenewal("n2", old, key, secret, contact)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ParseCertificate(r.Certificate)
	if err != nil || IsDue(cert, later) || !v.authority.Signed(cert) || !bytes.Equal(cert.RawSubjectPublicKeyInfo, old.RawSubjectPublicKeyInfo) {
		t.Errorf("the new certificate is of no use: %v", err)
	}

	stranger, _, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := AskRenewal("n2", old, stranger, secret, contact); err == nil {
		t.Error("somebody who has the certificate without its key got another one")
	}
	if _, err := AskRenewal("n2", old, key, []byte("another secret"), contact); err == nil {
		t.Error("somebody who does not know the secret got a certificate")
	}
	if _, err := AskRenewal("n2", issue(t, authority(t), "n2", ""), key, secret, contact); err == nil {
		t.Error("a certificate of another authority was renewed")
	}
	forged := func(body []byte) ([]byte, error) {
		return json.Marshal(Renewed{Certificate: w.Certificate, Authority: w.Authority})
	}
	if _, err := AskRenewal("n2", old, key, secret, forged); err == nil {
		t.Error("an answer of somebody who does not know the secret was taken")
	}
	v.enrolled = nil // 'pvecm delnode'
	if _, err := AskRenewal("n2", old, key, secret, contact); !errors.Is(err, ErrNoMember) {
		t.Errorf("a node that was removed: %v", err)
	}
}
