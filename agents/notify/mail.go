package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"os"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/systemca"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
)

// receivers are the addresses that a target names, and those of the users it names.
func (s Service) receivers(t target) ([]string, error) {
	to := slices.Clone(t.values["mailto"])
	known, err := view.Of(s.Tree).Users()
	if err != nil {
		return nil, err
	}
	for _, id := range t.values["mailto-user"] {
		if u := known.Users[id]; u != nil && u.Email != "" {
			to = append(to, u.Email)
		} else if id == user.Root {
			to = append(to, "root")
		}
	}
	if len(to) == 0 {
		return nil, errors.New("no recipient with an email address is configured")
	}
	return to, nil
}

// SystemMail is the type of the events that forward root's local mail.
const SystemMail = "system-mail"

// OwnMailHeader is in every mail that a Service sends, so that it is not forwarded again.
const OwnMailHeader = "X-Etcpve-Notification: yes"

// returnsToMailbox reports whether a target would only put a forwarded mail back where it came from.
func (s Service) returnsToMailbox(t target, e notification.Event) bool {
	if e.Fields["type"] != SystemMail || t.kind != "sendmail" {
		return false
	}
	to, _ := s.receivers(t) // sending reports the error
	return slices.Equal(to, []string{"root"})
}

// oneLine keeps a header's value on its line.
func oneLine(value string) string {
	return strings.Map(func(r rune) rune { return max(r, ' ') }, value)
}

// displayName quotes or encodes the name before an address.
func displayName(name string) string {
	const placeholder = "a@b" // net/mail mangles a sender without a domain, such as root
	return strings.TrimSuffix((&mail.Address{Name: oneLine(name), Address: placeholder}).String(), " <"+placeholder+">")
}

// messageID is the same at each retry of a mail, so that a mailbox can tell it from a new one.
func messageID(t target, e notification.Event, from string) string {
	digest := sha256.Sum256(fmt.Appendf(nil, "%s %d %q %q %q", t.id, e.Time.UnixNano(), e.Fields, e.Title, e.Text))
	_, domain, _ := strings.Cut(from, "@")
	return fmt.Sprintf("<%x@%s>", digest[:16], cmp.Or(domain, "localhost"))
}

func letter(t target, e notification.Event, from string, to []string) ([]byte, error) {
	var b bytes.Buffer
	fmt.Fprintf(&b, "From: %s <%s>\r\nTo: %s\r\nSubject: %s\r\nDate: %s\r\n", displayName(cmp.Or(t.get("author"), "etcpve")), from, strings.Join(to, ", "), mime.QEncoding.Encode("utf-8", oneLine(e.Title)), e.Time.In(host.Location()).Format(time.RFC1123Z))
	b.WriteString("Message-ID: " + messageID(t, e, from) + "\r\n")
	b.WriteString(OwnMailHeader + "\r\nMIME-Version: 1.0\r\nAuto-Submitted: auto-generated\r\n")
	if e.HTML == "" {
		err := writePart(&b, "plain", e.Text)
		return b.Bytes(), err
	}
	boundary := rand.Text()
	fmt.Fprintf(&b, "Content-Type: multipart/alternative; boundary=%s\r\n\r\n--%[1]s\r\n", boundary)
	err := writePart(&b, "plain", e.Text)
	fmt.Fprintf(&b, "\r\n--%s\r\n", boundary)
	err = errors.Join(err, writePart(&b, "html", e.HTML))
	fmt.Fprintf(&b, "\r\n--%s--\r\n", boundary)
	return b.Bytes(), err
}

// writePart writes a text with the headers that describe it.
func writePart(b *bytes.Buffer, subtype, text string) error {
	fmt.Fprintf(b, "Content-Type: text/%s; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n", subtype)
	w := quotedprintable.NewWriter(b)
	_, err := w.Write([]byte(text))
	return errors.Join(err, w.Close())
}

// mail leaves a letter to the machine's own mail system.
func (s Service) mail(ctx context.Context, t target, e notification.Event) error {
	to, err := s.receivers(t)
	if err != nil {
		return err
	}
	options, _ := view.Of(s.Tree).Datacenter() // without it, nothing is set
	from := cmp.Or(t.get("from-address"), options.Get("email_from"), "root")
	text, err := letter(t, e, s.withDomain(from), to)
	if err != nil {
		return err
	}
	_, err = s.Run.Run(ctx, host.Command{Argv: append([]string{"sendmail", "-B", "8BITMIME", "-f", from, "--"}, to...), Foreign: true,
		Stdin: bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))})
	return err
}

// withDomain completes a sender such as root for the header of a mail. Some mail systems complete only the envelope.
func (s Service) withDomain(address string) string {
	if strings.Contains(address, "@") {
		return address
	}
	mailname, _ := os.ReadFile("/etc/mailname") // where Debian's mail systems look, if it exists
	return address + "@" + append(strings.Fields(string(mailname)), notification.FQDN(s.Node))[0]
}

// smtp gives a letter to a server.
func (s Service) smtp(ctx context.Context, t target, e notification.Event) error {
	to, err := s.receivers(t)
	if err != nil {
		return err
	}
	server, mode := t.get("server"), cmp.Or(t.get("mode"), "tls")
	port := cmp.Or(t.get("port"), map[string]string{"tls": "465", "starttls": "587", "insecure": "25"}[mode])
	secure := &tls.Config{ServerName: server, RootCAs: systemca.Pool()}
	var conn net.Conn
	if mode == "tls" {
		conn, err = (&tls.Dialer{Config: secure}).DialContext(ctx, "tcp", net.JoinHostPort(server, port))
	} else {
		conn, err = (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort(server, port))
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	if end, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(end); err != nil {
			return err
		}
	}
	c, err := smtp.NewClient(conn, server)
	if err != nil {
		return err
	}
	if err := c.Hello(notification.FQDN(s.Node)); err != nil {
		return err
	}
	if mode == "starttls" {
		if err := c.StartTLS(secure); err != nil {
			return err
		}
	}
	if name := t.get("username"); name != "" {
		if err := c.Auth(&passwordAuth{user: name, password: t.get("password")}); err != nil {
			return err
		}
	}
	return deliver(c, t, e, to)
}

// A partialDelivery names the recipients that a server has refused for good. The others have the mail, so it is not sent again.
type partialDelivery struct{ error }

func isPartialDelivery(err error) bool {
	_, is := errors.AsType[partialDelivery](err)
	return is
}

// isPermanent reports whether a server has answered with a code 5xx.
func isPermanent(err error) bool {
	answer, ok := errors.AsType[*textproto.Error](err)
	return ok && answer.Code/100 == 5
}

func deliver(c *smtp.Client, t target, e notification.Event, to []string) error {
	from := t.get("from-address")
	if err := c.Mail(from); err != nil {
		return err
	}
	var refusals []error
	for _, one := range to {
		if err := c.Rcpt(one); isPermanent(err) {
			refusals = append(refusals, fmt.Errorf("recipient %s: %w", one, err))
		} else if err != nil {
			return err
		}
	}
	if len(refusals) == len(to) {
		return errors.Join(refusals...)
	}
	text, err := letter(t, e, from, to)
	if err != nil {
		return err
	}
	if err := transmit(c, text); err != nil || refusals == nil {
		return err
	}
	return partialDelivery{fmt.Errorf("only the other recipients got the mail: %w", errors.Join(refusals...))}
}

func transmit(c *smtp.Client, text []byte) error {
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(text); err != nil {
		return err
	}
	err = w.Close()
	if isPermanent(err) { // as from a spam filter
		return rejection{err}
	}
	if err == nil {
		_ = c.Quit() // the server has accepted the mail, whatever it answers now
	}
	return err
}
