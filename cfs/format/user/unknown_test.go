package user

import (
	"strings"
	"testing"
)

func TestAnACLEntryWithAnUnknownFieldOnlyDenies(t *testing.T) {
	const content = "user:amy@pve:1:0:\nuser:joe@pve:1:0:\nacl:1:/:amy@pve,joe@pve:Administrator:until=1:\nacl:1:/vms:joe@pve:NoAccess:until=1:\n"
	edited, err := Edit(content, func(c *Config) error { delete(c.Users, "amy@pve"); return nil })
	if err != nil || strings.Contains(edited, "amy") {
		t.Fatalf("after deleting a user: %v\n%s", err, edited)
	}
	for _, text := range []string{content, edited} {
		if grants := Parse(text).Grants(); len(grants) != 1 || !grants[Grant{"/vms", "joe@pve", NoAccess}] {
			t.Errorf("got %v, want only NoAccess in\n%s", grants, text)
		}
	}
}
