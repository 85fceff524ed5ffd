package format

import (
	"strings"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/text"
)

// passwordHash matches the hashes of crypt(3) that the realm pve understands, and the marks by
// which a password is locked.
var passwordHash = lazyregexp.New(`^(\$[y56]\$.+\$.+|[!*].*|)$`)

// shadowReader warns of lines in priv/shadow.cfg by which nobody can log in. It quotes nothing
// of them, since they may hold a password.
type shadowReader struct {
	file     string
	warnings []text.Error
}

func newShadowReader(path string) reader { return &shadowReader{file: path} }

// Line takes the next line.
func (r *shadowReader) Line(l text.Line) {
	line := strings.TrimSpace(l.Text)
	_, rest, found := strings.Cut(line, ":")
	hash, _, _ := strings.Cut(strings.TrimSpace(rest), ":")
	switch {
	case line == "" || line[0] == '#':
	case !found:
		r.warnings = append(r.warnings, text.Error{File: r.file, Line: l.Number, Message: "expected NAME:HASH:"})
	case !passwordHash.MatchString(hash):
		r.warnings = append(r.warnings, text.Error{File: r.file, Line: l.Number,
			Message: "not a yescrypt, SHA-256 or SHA-512 hash, so this user cannot log in; use 'pveum passwd' or 'openssl passwd -6'. " +
				"If it is a plain password, choose another, because the history keeps it"})
	}
}

// Problems returns nothing: no save is refused.
func (r *shadowReader) Problems() []text.Error { return nil }

// End returns the warnings.
func (r *shadowReader) End() (refused, warnings []text.Error) { return nil, r.warnings }
