package treesync

import (
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
)

func isSecret(key, value string) bool { return len(secret.Parts(key, value)) > 0 }

// secretSetting returns the key of a line "key: value" that holds a secret, and "" for other lines.
func secretSetting(l text.Line) string {
	if key, value, ok := strings.Cut(l.Text, ":"); ok && !strings.HasPrefix(key, "#") && isSecret(strings.TrimSpace(key), strings.TrimSpace(value)) {
		return strings.TrimSpace(key)
	}
	return ""
}

// withoutSecrets removes the lines with passwords and other credentials from a file that is not a guest's.
func withoutSecrets(path string, content []byte) []byte {
	dropped := map[int]bool{}
	if _, isSectioned := format.Sectioned(path); isSectioned {
		for _, s := range section.ParseDocument(string(content), "").Sections {
			for _, e := range s.Entries {
				dropped[e.Line] = isSecret(e.Key, e.Value)
			}
		}
	}
	kept := []byte{}
	for _, l := range text.Lines(string(content)) {
		if !dropped[l.Number] && (path != datacenter.File || secretSetting(l) == "") {
			kept = append(kept, l.Raw()...)
		}
	}
	return kept
}

// withSecrets returns a file with the credentials of its current version that it does not set itself.
func withSecrets(path string, content, current []byte) []byte {
	if path == datacenter.File {
		lines := string(content)
		for _, l := range text.Lines(string(current)) {
			if key := secretSetting(l); key != "" && !strings.Contains("\n"+lines, "\n"+key+":") {
				lines = l.Text + "\n" + lines
			}
		}
		return []byte(lines)
	}
	if _, isSectioned := format.Sectioned(path); !isSectioned {
		return content
	}
	d := section.ParseDocument(string(content), "")
	for _, was := range section.ParseDocument(string(current), "").Sections {
		for _, e := range was.Entries {
			s, found := d.Section(was.ID)
			if _, isSet := s.Get(e.Key); found && !isSet && s.Type == was.Type && isSecret(e.Key, e.Value) {
				_ = d.Set(was.ID, e.Key, was.All(e.Key)...) // the section exists, and the value was read from a line
			}
		}
	}
	return []byte(d.String())
}
