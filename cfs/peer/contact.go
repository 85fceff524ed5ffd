package peer

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"
)

// contactProtocol is how a stranger, who has no certificate yet, says in the
// TLS handshake that it wants to speak to the doorman.
const contactProtocol = "etcpve-join/1"

// Bounds of a first contact.
const (
	contactTimeout = 30 * time.Second
	// admitWithin leaves time to send the answer before the stranger gives up.
	admitWithin = 20 * time.Second
)

// ErrNoAnswer says that a member took the connection and ended it without an answer, as it does
// when more strangers wait than it can serve. The request may have been carried out.
var ErrNoAnswer = errors.New("no answer")

// A Doorman answers the one request that a node without a certificate may make.
// It alone decides whether the stranger has proved anything. An error reaches
// the stranger as text.
type Doorman interface {
	Admit(ctx context.Context, address string, body []byte) ([]byte, error)
}

// Contact makes first contact with the member at address (host:port) whose
// certificate has the given fingerprint, AB:CD:… of its SHA-256, and returns
// the doorman's answer.
func Contact(ctx context.Context, address, fingerprint string, body []byte) ([]byte, error) {
	return contact(ctx, address, serverName(fingerprint), verifyFingerprint(fingerprint), body)
}

// ContactAnybody is for a request that holds no secret, and an answer that proves by
// itself who has given it.
func ContactAnybody(ctx context.Context, address string, body []byte) ([]byte, error) {
	return contact(ctx, address, "", nil, body)
}

func contact(ctx context.Context, address, name string, verify func([][]byte, [][]*x509.Certificate) error, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	raw, err := (&net.Dialer{Control: LimitSegments}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("contact %s: %w", address, err)
	}
	conn := tls.Client(raw, &tls.Config{
		MinVersion:            tls.VersionTLS13,
		NextProtos:            []string{contactProtocol},
		ServerName:            name,
		InsecureSkipVerify:    true, // replaced by the fingerprint: there is no authority to trust yet
		VerifyPeerCertificate: verify,
	})
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()
	var f frame
	w := bufio.NewWriter(conn)
	if err = cmp.Or((frame{role: request, body: body}).write(w), w.Flush()); err == nil {
		f, err = readFrame(bufio.NewReader(conn))
	}
	switch {
	case isHangUp(err):
		return nil, fmt.Errorf("contact %s: %w: %w", address, ErrNoAnswer, err)
	case err != nil:
		return nil, fmt.Errorf("contact %s: %w", address, err)
	case f.role == failure:
		return nil, fmt.Errorf("contact %s: refused: %s", address, f.body)
	}
	return f.body, nil
}

func isHangUp(err error) bool {
	hangUps := []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE}
	return slices.ContainsFunc(hangUps, func(kind error) bool { return errors.Is(err, kind) })
}

// Fingerprint returns the fingerprint of the certificate that the member at
// address shows, for an operator to compare.
func Fingerprint(ctx context.Context, address string) (string, error) {
	seen := ""
	dialer := tls.Dialer{Config: &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{contactProtocol},
		InsecureSkipVerify: true, // only looked at: nothing is sent
		VerifyPeerCertificate: func(chain [][]byte, _ [][]*x509.Certificate) error {
			sum := sha256.Sum256(chain[0])
			seen = strings.Trim(strings.ReplaceAll(fmt.Sprintf("% X", sum), " ", ":"), ":")
			return nil
		},
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return "", fmt.Errorf("contact %s: %w", address, err)
	}
	return seen, conn.Close()
}

func verifyFingerprint(want string) func([][]byte, [][]*x509.Certificate) error {
	return func(chain [][]byte, _ [][]*x509.Certificate) error {
		if len(chain) == 0 {
			return errors.New("no certificate")
		}
		sum := sha256.Sum256(chain[0])
		if !strings.EqualFold(strings.ReplaceAll(want, ":", ""), hex.EncodeToString(sum[:])) {
			return errors.New("the certificate does not match the expected fingerprint")
		}
		return nil
	}
}

// serverName is how a stranger says in the handshake which certificate it expects: by the start of the fingerprint.
func serverName(fingerprint string) string {
	digits := strings.ToLower(strings.ReplaceAll(fingerprint, ":", ""))
	return digits[:min(len(digits), 32)]
}

// contactConfig is for a connection on which the other side shows nothing, and asks for a serverName.
func contactConfig(identity Identity, name string) *tls.Config {
	shown := identity.Certificate
	if name != "" && identity.Others != nil {
		for _, other := range identity.Others() {
			if sum := sha256.Sum256(other.Certificate[0]); serverName(hex.EncodeToString(sum[:])) == name {
				shown = other
			}
		}
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		SessionTicketsDisabled: true,
		Certificates:           []tls.Certificate{shown},
		NextProtos:             []string{contactProtocol},
	}
}

// greet lets the doorman answer a stranger's one request.
func (p *Peers) greet(ctx context.Context, conn *tls.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	f, err := readFrame(bufio.NewReader(conn))
	if err != nil {
		return err
	}
	if f.role != request {
		return errFrame
	}
	waiting, giveUp := context.WithTimeout(ctx, admitWithin)
	defer giveUp()
	p.running.Go(func() {
		_, _ = conn.Read(make([]byte, 1)) // returns when either side closes: nobody is left to answer
		giveUp()
	})
	select {
	case p.lobby.admitting <- struct{}{}:
		defer func() { <-p.lobby.admitting }()
	case <-waiting.Done():
		return waiting.Err()
	}
	p.lobby.leave(conn.NetConn()) // or the next stranger would push out the one who is being served
	answer := frame{role: response}
	answer.body, err = p.doorman.Admit(waiting, conn.RemoteAddr().String(), f.body)
	if ended := waiting.Err(); err != nil {
		select {
		case <-time.After(refuseAfter): // also after a hang-up, or passwords could be tried faster
		case <-ctx.Done():
		}
		if ended != nil {
			return ended // no refusal: the stranger may ask again
		}
		p.log.Info("refused a connection from an unknown peer", "address", conn.RemoteAddr().String(), "err", err)
		answer = frame{role: failure, body: []byte(err.Error())}
	}
	w := bufio.NewWriter(conn)
	return errors.Join(put(conn, w, answer), w.Flush())
}
