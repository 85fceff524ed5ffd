package create

import (
	"fmt"
	"strings"

	"golang.org/x/crypto/ssh"
)

// CheckSSHKeys refuses a text with a line that is no entry of an authorized_keys file.
func CheckSSHKeys(text string) error {
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if _, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line)); err != nil {
			return fmt.Errorf("SSH public key validation error: line %d is not a public key", i+1)
		}
	}
	return nil
}
