package guestkit

import (
	"fmt"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/text"
)

// CheckMistyped refuses to take a drive or mount point from a running guest if the main section of
// its file still has the volume under a key that does not exist, such as scis0.
func CheckMistyped(c *guest.Config, content, key, inEffect string) error {
	if c == nil {
		return nil
	}
	v, err := guest.ParseVolume(c.Kind, key, inEffect)
	if err != nil || !strings.ContainsAny(v.Volume, ":/") {
		return nil
	}
	for _, line := range text.Lines(content) {
		if strings.HasPrefix(line.Text, "[") {
			break
		}
		name, value, _ := strings.Cut(line.Text, ":")
		if guest.Keys(c.Kind)[name] == nil && !strings.HasPrefix(name, "#") && !strings.HasPrefix(name, "lxc.") && strings.Contains(value, v.Volume) {
			return fmt.Errorf("the volume is kept while line %d has its volume ID under the unknown key '%s'", line.Number, name)
		}
	}
	return nil
}
