package user

import (
	"slices"
	"strings"

	"etcpve/cfs/format/text"
)

// Files beside user.cfg that only root reads.
const (
	TokenFile  = "priv/token.cfg"  // a line "name@realm!token SECRET" for each token
	ShadowFile = "priv/shadow.cfg" // a line "name:HASH:" for each password of the realm pve
)

// Secret returns the secret of a token.
func Secret(content, id string) (secret string, ok bool) { return find(content, id, " ") }

// SetSecret returns the content with the secret of a token, or without it if it is "".
func SetSecret(content, id, secret string) string { return put(content, id, " ", secret, "") }

// ForgetSecrets returns the content without the secrets of all tokens of some users.
func ForgetSecrets(content string, users map[string]bool) string {
	return text.Join(slices.DeleteFunc(text.Lines(content), func(l text.Line) bool {
		id, _, _ := strings.Cut(strings.TrimSpace(l.Text), " ")
		owner, _, ok := CutToken(id)
		return ok && users[owner]
	}))
}

// Hash returns the hash of a password in the form of crypt(3).
func Hash(content, name string) (hash string, ok bool) { return find(content, name, ":") }

// SetHash returns the content with the hash of a password, or without it if it is "".
func SetHash(content, name, hash string) string { return put(content, name, ":", hash, ":") }

// Secrets returns the secrets of all tokens.
func Secrets(content string) map[string]string { return findAll(content, " ") }

// Hashes returns the hashes of all passwords, by user name without the realm.
func Hashes(content string) map[string]string { return findAll(content, ":") }

func findAll(content, mark string) map[string]string {
	all := map[string]string{}
	for _, l := range text.Lines(content) {
		if owner, rest, found := strings.Cut(strings.TrimSpace(l.Text), mark); found && !strings.HasPrefix(owner, "#") {
			all[owner], _, _ = strings.Cut(strings.TrimSpace(rest), mark)
		}
	}
	return all
}

func find(content, name, mark string) (value string, ok bool) {
	for _, l := range text.Lines(content) {
		if owner, rest, found := strings.Cut(strings.TrimSpace(l.Text), mark); found && owner == name {
			value, _, _ = strings.Cut(strings.TrimSpace(rest), mark)
			ok = true
		}
	}
	return value, ok
}

// put writes the line of a name in the place of its old one, or as the last one.
func put(content, name, mark, value, end string) string {
	lines := text.Lines(content)
	own := func(l text.Line) bool {
		owner, _, _ := strings.Cut(strings.TrimSpace(l.Text), mark)
		return owner == name
	}
	at := slices.IndexFunc(lines, own)
	if lines = slices.DeleteFunc(lines, own); at < 0 {
		at = len(lines)
	}
	if value == "" {
		return text.Join(lines)
	}
	if at > 0 && lines[at-1].End == "" {
		lines[at-1].End = "\n"
	}
	return text.Join(slices.Insert(lines, at, text.Line{Text: name + mark + value + end, End: "\n"}))
}
