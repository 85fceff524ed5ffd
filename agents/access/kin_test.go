package access

import (
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"etcpve/cfs/format/user"
)

// TestWhoIsAlikeHasTheSameRights on all guests that are alike.
func TestWhoIsAlikeHasTheSameRights(t *testing.T) {
	files, _ := filepath.Glob(filepath.Join(os.Getenv("GOLDEN"), "access/perm/*.cfg"))
	texts := []string{"user:a@pam:1:0:\nuser:b@pam:1:0:\nuser:c@pam:1:0:\nuser:d@pam:1:0:\ngroup:g:a@pam,b@pam:\ngroup:h:c@pam:\ngroup:unused:b@pam,d@pam:\n" +
		"pool:p::100,101:\npool:q::102:\nacl:1:/vms:@g:PVEVMUser:\nacl:1:/vms/103:@h:PVEVMAdmin:\nacl:1:/pool/p:d@pam:PVEAuditor:\n" +
		"pool:q/r::104:\npool:s::105:\nacl:1:/pool/q:b@pam:PVEAuditor:\nacl:1:/pool:c@pam:PVEVMUser:\nacl:1:/vms/106:a@pam:NoAccess:\n"}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(text))
	}
	compared := 0
	for _, text := range texts {
		r := Rules{Config: user.Parse(text), Now: time.Now()}
		kin, seen := r.Kin(), map[string]Grant{}
		for name := range r.Users {
			for vmid := uint32(90); vmid < 210; vmid++ {
				key := kin.User(name) + "\n" + strconv.FormatBool(kin.InPool(vmid))
				if kin.NamedGuests(name)[vmid] {
					key += strconv.Itoa(int(vmid))
				}
				has := r.Privileges(Caller{User: name}, "/vms/"+strconv.Itoa(int(vmid)))
				if before, known := seen[key]; !known {
					seen[key] = has
				} else if compared++; !maps.Equal(has, before) {
					t.Errorf("%s on %d: %v, but others like them %v, in\n%s", name, vmid, has, before, text)
				}
			}
		}
	}
	if compared == 0 {
		t.Error("nobody is alike")
	}
}
