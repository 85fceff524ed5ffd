package access

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// errTicket says nothing about the reason: whoever made the ticket up would
// learn from it.
var errTicket = errors.New("invalid ticket")

// A ticket is "PREFIX:DATA:HEXTIME::SIGNATURE", without "DATA:" where there is
// none. The signature covers what is before it and, behind a colon, what the
// ticket is bound to without showing it.
type ticket struct {
	prefix, data, bound string
	made                time.Time
	session             string // of one that was opened: see SessionOf
}

// plain is the part that everybody can read.
func (t ticket) plain() string {
	data := ""
	if t.data != "" {
		data = escaper.Replace(t.data) + ":"
	}
	return fmt.Sprintf("%s:%s%08X", t.prefix, data, t.made.Unix())
}

// digest is what is signed. SHA-1 is the form's own: what is hashed holds the
// time and a name that an administrator chose, so nobody can prepare two texts
// with one hash.
func (t ticket) digest() []byte {
	text := t.plain()
	if t.bound != "" {
		text += ":" + t.bound
	}
	sum := sha1.Sum([]byte(text))
	return sum[:]
}

var (
	escaper   = strings.NewReplacer("%", "%25", ":", "%3A")
	unescaper = strings.NewReplacer("%25", "%", "%3A", ":")
)

// sign returns the text of a ticket.
func (t ticket) sign(key *rsa.PrivateKey) (string, error) {
	signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA1, t.digest())
	if err != nil {
		return "", err
	}
	return t.plain() + "::" + base64.StdEncoding.EncodeToString(signature), nil
}

// open reads a ticket with a prefix that is bound to something, and returns it
// if its signature is right.
func open(key *rsa.PublicKey, prefix, text, bound string) (ticket, error) {
	plain, signature, _ := strings.Cut(text, "::")
	fields := strings.Split(plain, ":")
	last := len(fields) - 1
	if last < 1 || last > 2 || fields[0] != prefix {
		return ticket{}, errTicket
	}
	made, err := strconv.ParseInt(fields[last], 16, 64)
	sum, e := base64.StdEncoding.DecodeString(signature)
	if err != nil || e != nil {
		return ticket{}, errTicket
	}
	t := ticket{prefix: prefix, bound: bound, made: time.Unix(made, 0), session: SessionOf(text)}
	if last == 2 {
		t.data = unescaper.Replace(fields[1])
	}
	// There is one way to write a ticket; any other was not made here.
	if t.plain() != plain || rsa.VerifyPKCS1v15(key, crypto.SHA1, t.digest(), sum) != nil {
		return ticket{}, errTicket
	}
	return t, nil
}
