package transaction

import (
	"fmt"
	"strings"
	"syscall"
	"time"
	"unicode"

	"etcpve/cfs/command"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout/txdir"
)

// Limits of the settings.
const (
	maxAuthor  = 128 // bytes
	minTimeout = time.Second
	maxTimeout = 24 * time.Hour
)

// settings are the contents of .message, .author, .confirm and .method, by those names.
type settings map[string]string

// timeout returns the confirmation time, or 0. A number without a unit is seconds.
func (s settings) timeout() time.Duration {
	value := s[txdir.Timeout]
	if strings.Trim(value, "0123456789") == "" {
		value += "s"
	}
	d, _ := time.ParseDuration(value)
	return d
}

// problems returns what is wrong with the settings.
func (s settings) problems() (all []text.Error) {
	if len(s[txdir.Message]) > command.MaxMessage {
		all = append(all, text.Error{File: txdir.Message, Message: fmt.Sprintf("the message is longer than %d bytes", command.MaxMessage)})
	}
	if author := s[txdir.Author]; len(author) > maxAuthor || strings.ContainsFunc(author, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }) {
		all = append(all, text.Error{File: txdir.Author, Message: fmt.Sprintf("expected one word of at most %d bytes, such as alice@pve", maxAuthor)})
	}
	if d := s.timeout(); s[txdir.Timeout] != "" && (d < minTimeout || d > maxTimeout) {
		all = append(all, text.Error{File: txdir.Timeout, Message: "expected a time from 1s to 24h, such as 90s or 5m"})
	}
	return all
}

// Setting returns the content of a setting's file.
func (t *Transaction) Setting(name string) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.settings[name] == "" {
		return nil
	}
	return []byte(t.settings[name] + "\n")
}

// Set changes a setting. A wrong value is an error, and is kept so that it also stops the commit:
// a script that ignores the error must not commit without its confirmation time.
func (t *Transaction) Set(name string, value []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.mayChange(""); err != nil {
		return err
	}
	t.settings[name] = strings.TrimSpace(string(value[:min(len(value), 2*command.MaxMessage)]))
	if t.refusal = (settings{name: t.settings[name]}).problems(); t.refusal != nil {
		return syscall.EINVAL
	}
	return nil
}

// Errors returns why the last commit or setting was refused.
func (t *Transaction) Errors() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return formatReasons(t.refusal)
}

// maxReasons is how many reasons of a refusal are listed.
const maxReasons = 100

func formatReasons(reasons []text.Error) (b []byte) {
	for _, r := range reasons[:min(len(reasons), maxReasons)] {
		b = fmt.Appendln(b, r.Error())
	}
	if more := len(reasons) - maxReasons; more > 0 {
		b = fmt.Appendf(b, "and %d more problems\n", more)
	}
	return b
}
