// Package secret recognizes passwords and other credentials in settings and URLs, removes
// them from messages, and encrypts them in task files.
//
// It goes by the names of keys, as it must for parameters of tasks and for misspelled lines. In files,
// the schemas mark the secrets; see package redact. It never opens a file.
package secret

import (
	"slices"
	"strings"

	"etcpve/cfs/format/lazyregexp"
)

// Mask replaces a secret in a message.
const Mask = "***"

// IsMask reports whether a value is Mask, or the longer one that Proxmox VE's clients know for a guest's password.
func IsMask(value string) bool { return value == Mask || value == "**********" }

// keys are the settings whose whole value is secret, besides all that end in "password".
var keys = []string{"apitoken", "client-key", "encryption-key", "keyring", "secret-key", "target-endpoint", "token"}

// IsKey reports whether the value of a setting is a secret.
func IsKey(key string) bool {
	key = strings.ToLower(key)
	return strings.HasSuffix(key, "password") || slices.Contains(keys, key)
}

// userinfo matches the credentials in a URL, up to the last @ before the path.
var userinfo = lazyregexp.New(`://([^/\s]+)@`)

// query matches the query of a URL, which holds the signature of a signed download link.
var query = lazyregexp.New(`(://[^\s?"']+\?)([^\s"']+)`)

// MaskURLs replaces the credentials and the query of every URL in a message.
func MaskURLs(message string) string {
	if !strings.Contains(message, "://") {
		return message
	}
	return query.ReplaceAllString(userinfo.ReplaceAllString(message, "://"+Mask+"@"), "${1}"+Mask)
}

// Parts returns the secret parts of a setting: its whole value, or the credentials and
// queries of the URLs in it and the secret variables of an environment.
func Parts(key, value string) (parts []string) {
	if value == "" {
		return nil
	}
	if IsKey(key) {
		return []string{value}
	}
	if key == "env" {
		parts = variablesIn(value)
	}
	if !strings.Contains(value, "://") {
		return parts
	}
	for _, m := range userinfo.FindAllStringSubmatch(value, -1) {
		parts = append(parts, m[1])
		if _, password, _ := strings.Cut(m[1], ":"); password != "" {
			parts = append(parts, password)
		}
	}
	for _, m := range query.FindAllStringSubmatch(value, -1) {
		parts = append(parts, m[2])
	}
	// A password with an unescaped slash or blank makes the URL invalid, and is still one.
	if _, rest, _ := strings.Cut(value, "://"); key == "url" && strings.Contains(rest, "@") {
		credentials, _, _ := strings.CutLast(rest, "@")
		parts = slices.Insert(parts, 0, credentials)
	}
	return slices.DeleteFunc(parts, func(part string) bool { return part == Mask })
}

// setting splits a line of any configuration format, even a malformed one, into key and value.
var setting = lazyregexp.New(`^\s*([\w-]+)[\s:=]*(.*?)\s*$`)

// MaskLine removes the secrets of a configuration line from a message about that line.
func MaskLine(message, line string) string {
	m := setting.FindStringSubmatch(line)
	if m == nil {
		return MaskURLs(message)
	}
	parts := Parts(m[1], m[2])
	if key := strings.ToLower(m[1]); m[2] != "" && (key == "secret" || strings.Contains(key, "pas") && strings.Contains(key, "w")) {
		parts = []string{m[2]} // a webhook's secret, or a misspelled password key
	}
	for _, part := range parts {
		message = strings.ReplaceAll(message, part, Mask)
	}
	return MaskURLs(message)
}
