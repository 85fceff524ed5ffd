package ldap

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"etcpve/agents/access"
	"etcpve/agents/kit/systemca"
	"etcpve/cfs/format/realmtls"
)

// patience is how long a realm's servers may take to let somebody in, all together, and then
// for each part of a list.
const patience = 10 * time.Second

// A dialFunc opens a connection, as net.Dialer.DialContext does.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// A connection is one to a server of the realm.
type connection struct {
	*ldap.Conn
	server string
	close  func()
}

// connect reaches the first server that answers.
func (r Realm) connect(ctx context.Context) (*connection, error) {
	trust, err := r.trust()
	if err != nil {
		return nil, err
	}
	var servers []string
	for _, key := range []string{"server1", "server2"} {
		if server := r.Values[key]; server != "" {
			servers = append(servers, server)
		}
	}
	var failed error
	for _, server := range servers {
		c, err := r.dial(ctx, server, trust, patience/time.Duration(len(servers)))
		if err == nil {
			stop := context.AfterFunc(ctx, func() { c.Close() })
			return &connection{c, server, func() { stop(); c.Close() }}, nil
		}
		failed = errors.Join(failed, fmt.Errorf("server '%s': %w", server, err))
		if ctx.Err() != nil {
			break
		}
	}
	if errors.Is(failed, access.ErrTLS) && realmtls.MissingOptions(r.Type, r.Values) != "" && !r.IsInherited {
		return nil, fmt.Errorf("%w; %s", failed, waysWithoutTLS)
	}
	return nil, failed
}

const waysWithoutTLS = "by default a realm uses TLS and verifies its server. Either make that work, with --capath FILE for a private CA " +
	"or --mode ldaps for a server without StartTLS, or give up the protection: --verify 0 accepts any certificate, and --mode ldap sends passwords unencrypted"

func (r Realm) mode() string {
	mode, isStated := realmtls.Mode(r.Values)
	if !isStated && r.IsInherited {
		return "ldap"
	}
	return mode
}

// verifies reports whether the server's certificate is checked.
func (r Realm) verifies() bool {
	if value := r.Values["verify"]; value != "" {
		return value != "0"
	}
	return !r.IsInherited
}

func tlsFailure(err error) error { return fmt.Errorf("%w: %w", access.ErrTLS, explain(err)) }

func (r Realm) dial(ctx context.Context, server string, trust *tls.Config, limit time.Duration) (*ldap.Conn, error) {
	mode := r.mode()
	port := "389"
	if mode == "ldaps" {
		port = "636"
	}
	trust = trust.Clone()
	trust.ServerName = server
	if !trust.InsecureSkipVerify { // verifyServer takes the place of the library's check
		trust.InsecureSkipVerify = true
		trust.VerifyConnection = func(s tls.ConnectionState) error { return verifyServer(s.PeerCertificates, server, trust.RootCAs) }
	}
	dial := r.dialer
	if dial == nil {
		dial = (&net.Dialer{Timeout: limit}).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(server, cmp.Or(r.Values["port"], port)))
	if err != nil {
		return nil, explain(err)
	}
	socket := conn
	err = socket.SetDeadline(time.Now().Add(limit)) // TLS has none of its own
	if err == nil && mode == "ldaps" {
		secure := tls.Client(conn, trust)
		if err = secure.HandshakeContext(ctx); err != nil {
			err = tlsFailure(err)
		}
		conn = secure
	}
	if err != nil {
		socket.Close()
		return nil, err
	}
	c := ldap.NewConn(conn, mode == "ldaps")
	c.Start()
	if mode == "ldap+starttls" {
		if err = c.StartTLS(trust); err != nil {
			err = tlsFailure(err)
		}
	}
	if err = cmp.Or(err, socket.SetDeadline(time.Time{})); err != nil {
		c.Close()
		return nil, err
	}
	c.SetTimeout(limit) // not before StartTLS: a handshake that outlasts it makes the library wait once more
	return c, nil
}

var versions = map[string]uint16{"tlsv1": tls.VersionTLS10, "tlsv1_1": tls.VersionTLS11, "tlsv1_2": tls.VersionTLS12, "tlsv1_3": tls.VersionTLS13}

// trust says which servers are believed to be who they are: those of the authorities in
// capath, or of the system's. With 'verify 0' it is all of them.
func (r Realm) trust() (*tls.Config, error) {
	version := versions[r.Values["sslversion"]]
	t := &tls.Config{MinVersion: cmp.Or(version, tls.VersionTLS12), MaxVersion: version, InsecureSkipVerify: !r.verifies()}
	if !r.verifies() || r.mode() == "ldap" {
		return t, nil
	}
	if path := r.Values["capath"]; path == "" {
		t.RootCAs = systemca.Pool()
	} else {
		var err error
		if t.RootCAs, err = authorities(path); err != nil {
			return nil, fmt.Errorf("capath: %w", err)
		}
	}
	if cert, key := r.Values["cert"], r.Values["certkey"]; cert != "" && key != "" {
		own, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("cert, certkey: %w", err)
		}
		t.Certificates = []tls.Certificate{own}
	}
	return t, nil
}

// authorities reads the certificates of a file, or of all files of a directory.
func authorities(path string) (*x509.CertPool, error) {
	files := []string{path}
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if info.IsDir() {
		if files, err = filepath.Glob(filepath.Join(path, "*")); err != nil {
			return nil, err
		}
	}
	pool, found := x509.NewCertPool(), false
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil && name == path {
			return nil, err
		}
		found = pool.AppendCertsFromPEM(text) || found
	}
	if !found {
		return nil, fmt.Errorf("no PEM-encoded certificate in '%s'", path)
	}
	return pool, nil
}

func (c *connection) explain(err error) error {
	if err = explain(err); err != nil {
		return fmt.Errorf("server '%s': %w", c.server, err)
	}
	return nil
}

// explain says in an operator's words what is wrong, where the error says it in others.
func explain(err error) error {
	var (
		unknown x509.UnknownAuthorityError
		name    x509.HostnameError
		invalid x509.CertificateInvalidError
		record  tls.RecordHeaderError
		network net.Error
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &unknown), strings.Contains(err.Error(), unknown.Error()): // StartTLS only quotes it
		return errors.New("its certificate is signed by a CA that this node does not trust: set 'capath' to that CA's certificate")
	case errors.As(err, &name):
		return fmt.Errorf("its certificate was issued for another name: %w", name)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Errorf("its certificate is not valid now, or this node's clock is wrong: %w", invalid)
	case errors.As(err, &record):
		return errors.New("it does not use TLS on this port: check 'mode' and 'port'")
	case errors.As(err, &network) && network.Timeout(), strings.Contains(err.Error(), os.ErrDeadlineExceeded.Error()),
		strings.Contains(err.Error(), "ldap: connection timed out"): // the library's own limit has no type
		return errors.New("it is not responding")
	case ldap.IsErrorWithCode(err, ldap.LDAPResultStrongAuthRequired), ldap.IsErrorWithCode(err, ldap.LDAPResultConfidentialityRequired):
		return errors.New("it does not accept passwords without TLS: set 'mode' to ldaps or ldap+starttls")
	case ldap.IsErrorWithCode(err, ldap.LDAPResultNoSuchObject):
		return errors.New("the LDAP entry does not exist")
	case ldap.IsErrorWithCode(err, ldap.LDAPResultSizeLimitExceeded):
		return errors.New("the search exceeded its size limit: raise the limit for the bind_dn on the server")
	}
	return err
}
