package merge

import (
	"strings"
	"testing"
)

func TestFile(t *testing.T) {
	const (
		fw, nics = "firewall/cluster.fw", "nodes/n1/interfaces"
		archive  = "vzdump: archive\n\tschedule 1:00\n"
		scratch  = "\nvzdump: scratch\n\tschedule 2:00\n"
		people   = "user:ann@pve:1:0::::::\nuser:eve@pve:1:0::::::\n"
		admin    = "acl:1:/:eve@pve:Administrator:\n"
	)
	for name, c := range map[string]struct {
		path, base, current, wanted string
		winner                      Side
		merged, conflicts           string
	}{
		"different lines":      {"notes", "a\nb\nc\n", "A\nb\nc\n", "a\nb\nC\n", Current, "A\nb\nC\n", ""},
		"the same edit":        {"notes", "a\nb\nc\n", "a\nB\nc\n", "A\nB\nc\n", Current, "A\nB\nc\n", ""},
		"two lines at the end": {"notes", "a", "a\nx", "a\ny", Current, "a\nx\ny\n", ""},
		"a conflict and edits": {"notes", "a\nb\nc\n", "a\nB\nx\n", "A\nb\ny\n", Current, "A\nB\nx\n", "line 3"},
		"a key of a removed job": {"jobs.cfg", archive + scratch, archive + scratch + "\tprune-backups keep-last=1\n", archive, Wanted,
			archive + "\n", "section 'scratch'"},
		"a key of a job that is rolled back": {"jobs.cfg", archive + scratch, archive + scratch + "\tenabled 0\n", archive, Current,
			archive + scratch + "\tenabled 0\n", "section 'scratch'"},
		"a conflict costs its key": {"jobs.cfg", archive, "vzdump: archive\n\tschedule 3:00\n\tall 1\n" + scratch, "# ours\nvzdump: archive\n\tschedule 4:00\n", Wanted,
			"# ours\nvzdump: archive\n\tschedule 4:00\n\tall 1\n" + scratch, "'schedule' of section 'archive'"},
		"the same key in two places": {"jobs.cfg", archive, "vzdump: archive\n\tzstd 1\n\tschedule 1:00\n", archive + "\tzstd 2\n", Wanted,
			"vzdump: archive\n\tzstd 2\n\tschedule 1:00\n", "'zstd' of section 'archive'"},
		"two jobs of one name": {"jobs.cfg", archive, archive + scratch + "\tall 1\n", archive + scratch + "\tvmid 100\n", Wanted,
			archive + scratch + "\tvmid 100\n", "section 'scratch'"},
		"a key of the first section, which is gone": {"ha/resources.cfg", "vm: 100\n\tstate stopped\n\nvm: 101\n", "vm: 101\n", "vm: 100\n\tstate stopped\n\tcomment x\n\nvm: 101\n", Wanted,
			"vm: 101\n", "section 'vm: 100'"},
		"a key of the last section, which is gone": {"ha/resources.cfg", "vm: 101\n\nvm: 100\n\tstate stopped\n", "vm: 101\n\n", "vm: 101\n\nvm: 100\n\tstate stopped\n\tcomment x\n", Wanted,
			"vm: 101\n\n", "section 'vm: 100'"},
		"a comment on a removed job": {"jobs.cfg", archive + scratch, archive, archive + scratch + "\tcomment x\n", Wanted, archive, "section 'scratch'"},
		"an edit of a removed port forward": {"sdn/subnets.cfg", "subnet: z-10.0.0.0-24\n\tvnet v\n\tport-forward port=80,guest=100\n", "subnet: z-10.0.0.0-24\n\tvnet v\n",
			"subnet: z-10.0.0.0-24\n\tvnet v\n\tport-forward port=81,guest=100\n", Wanted, "subnet: z-10.0.0.0-24\n\tvnet v\n", "'port-forward' of section 'z-10.0.0.0-24'"},
		"the nodes of an HA rule": {"ha/rules.cfg", "node-affinity: r\n\tnodes n1:2,n2,n3\n", "node-affinity: r\n\tnodes n1:2,n2\n", "node-affinity: r\n\tnodes n1:3,n2,n3,n4\n", Wanted,
			"node-affinity: r\n\tnodes n1:3,n2,n4\n", ""},
		"options of the datacenter": {"datacenter.cfg", "bwlimit: clone=1,move=1\n", "bwlimit: clone=2,move=1\n", "bwlimit: clone=1,move=3\n", Wanted, "bwlimit: clone=2,move=3\n", ""},
		"tags":                      {"nodes/n1/lxc/100.conf", "tags: a;b\n", "tags: a;b;c\n", "tags: b\n", Wanted, "tags: b;c\n", ""},
		"a comment on a removed address": {fw, "[IPSET ops]\n10.0.0.1\n10.0.0.9\n", "[IPSET ops]\n10.0.0.1\n", "[IPSET ops]\n10.0.0.1\n10.0.0.9 # contractor\n", Wanted,
			"[IPSET ops]\n10.0.0.1\n", "'10.0.0.9' of [IPSET ops]"},
		"CRLF changes nothing": {"datacenter.cfg", "keyboard: de\nlanguage: de\n", "keyboard: de\r\nlanguage: fr\r\n", "keyboard: it\nlanguage: de\n", Wanted,
			"keyboard: it\nlanguage: fr\r\n", ""},
		"a key goes above the snapshots": {"nodes/n1/qemu-server/100.conf", "memory: 16\n", "memory: 16\n\n[one]\nmemory: 16\n", "memory: 16\nname: a\n", Current,
			"memory: 16\nname: a\n\n[one]\nmemory: 16\n", ""},
		"an IP set in use": {fw, "[IPSET a]\n[IPSET b]\n", "[IPSET a]\n[IPSET b]\n10.0.0.1\n", "[IPSET a]\n", Wanted, "[IPSET a]\n", "[IPSET b]"},
		"neighbouring rules": {fw, "[RULES]\nIN SSH(ACCEPT)\nIN Web(ACCEPT)\n", "[RULES]\n|IN Web(ACCEPT)\n", "[RULES]\nIN SSH(ACCEPT)\nIN Web(ACCEPT)\nIN DROP\n", Wanted,
			"[RULES]\n|IN Web(ACCEPT)\nIN DROP\n", ""},
		"a moved rule that was removed": {fw, "[RULES]\nIN SSH(ACCEPT)\nIN Web(ACCEPT)\nIN Ping(ACCEPT)\n", "[RULES]\nIN Web(ACCEPT)\nIN Ping(ACCEPT)\n",
			"[RULES]\nIN Web(ACCEPT)\nIN Ping(ACCEPT)\nIN SSH(ACCEPT)\n", Wanted, "[RULES]\nIN Web(ACCEPT)\nIN Ping(ACCEPT)\n", ""},
		"a comment on a removed rule": {fw, "[RULES]\nIN SSH(DROP)\nIN DROP\n", "[RULES]\nIN DROP\n", "[RULES]\nIN SSH(DROP) # why\nIN DROP\n", Wanted,
			"[RULES]\nIN DROP\n", "'rules' of [RULES]"},
		"a comment on a disabled rule": {fw, "[RULES]\nIN SSH(ACCEPT)\n", "[RULES]\n|IN SSH(ACCEPT)\n", "[RULES]\nIN SSH(ACCEPT) # why\n", Wanted,
			"[RULES]\n|IN SSH(ACCEPT)\n", "'rules' of [RULES]"},
		"a port of a removed rule": {fw, "[RULES]\nIN ACCEPT -dport 22\n", "[RULES]\n", "[RULES]\nIN ACCEPT -dport 22,80\n", Wanted, "[RULES]\n", "'rules' of [RULES]"},
		"a removed rule that is to block": {fw, "[RULES]\nIN SSH(ACCEPT)\n", "[RULES]\n", "[RULES]\nIN SSH(REJECT)\n", Wanted,
			"[RULES]\nIN SSH(REJECT)\n", "'rules' of [RULES]"},
		"an option of a removed bridge": {nics, "iface a inet manual\n\niface b inet manual\n", "iface a inet manual\n\niface b inet manual\n\tmtu 9000\n", "iface a inet manual\n", Wanted,
			"iface a inet manual\n\n", "'iface b inet'"},
		"two new members": {"user.cfg", people + "group:ops:::\n" + admin,
			"user:ann@pve:1:0::::::\nuser:bob@pve:1:0::::::\nuser:eve@pve:0:0::::::\ngroup:ops:bob@pve::\n", people + "group:ops:ann@pve::\n" + admin, Wanted,
			"user:ann@pve:1:0::::::\nuser:bob@pve:1:0::::::\nuser:eve@pve:0:0::::::\ngroup:ops:bob@pve,ann@pve::\n", ""},
		"another field of a disabled user": {"user.cfg", "user:eve@pve:1:0::::::\n", "user:eve@pve:0:0::::::\n", "user:eve@pve:1:0:::eve@example.org:::\n", Wanted,
			"user:eve@pve:0:0:::eve@example.org:::\n", ""},
		"another user on a removed entry": {"user.cfg", people + admin, people, people + "acl:1:/:ann@pve,eve@pve:Administrator:\n", Wanted,
			people + "acl:1:/:ann@pve:Administrator:\n", ""},
		"a removed user stays away": {"user.cfg", people, "user:ann@pve:1:0::::::\n", strings.Replace(people, "eve@pve:1:0:", "eve@pve:1:0:Eve", 1) + admin, Wanted,
			"user:ann@pve:1:0::::::\n", "user 'eve@pve'; the role Administrator of eve@pve on /"},
		"another role in a removed entry": {"user.cfg", people + admin, people, people + "acl:1:/:eve@pve:PVEAuditor:\n", Wanted,
			people, "the role PVEAuditor of eve@pve on /"},
		"members of a list": {"jobs.cfg", archive + "\tvmid 100,101\n", archive + "\tvmid 100,101,102\n", archive + "\tvmid 101,103\n", Wanted,
			archive + "\tvmid 101,102,103\n", ""},
		"a list never becomes empty": {"jobs.cfg", archive + "\tvmid 100,101\n", archive + "\tvmid 100\n", archive + "\tvmid 101\n", Wanted,
			archive + "\tvmid 101\n", "'vmid' of section 'archive'"},
		"options of a key": {"jobs.cfg", archive + "\tprune-backups keep-last=3,keep-monthly=1\n", archive + "\tprune-backups keep-last=3,keep-monthly=12\n",
			archive + "\tprune-backups keep-last=5,keep-monthly=1\n", Wanted, archive + "\tprune-backups keep-last=5,keep-monthly=12\n", ""},
		"a new user of the same name": {"user.cfg", "group:ops:::\n", "user:eve@pve:1:0::::::\ngroup:ops:::\n", "user:eve@pve:1:0::::::\ngroup:ops:eve@pve::\n" + admin, Current,
			"user:eve@pve:1:0::::::\ngroup:ops:::\n", "'member eve@pve' of group 'ops'; the role Administrator of eve@pve on /"},
		"the wider NoAccess": {"user.cfg", people, people + "acl:1:/nodes:eve@pve:NoAccess:\n", people + "acl:0:/nodes:eve@pve:NoAccess:\n", Wanted,
			people + "acl:1:/nodes:eve@pve:NoAccess:\n", "'propagate' of the role NoAccess of eve@pve on /nodes"},
		"NoAccess of a group that is rolled back": {"user.cfg", "group:tmp:eve@pve::\n", "group:tmp:eve@pve::\nacl:1:/vms/100:@tmp:NoAccess:\nacl:1:/:@tmp:PVEAuditor:\n", "", Current,
			"acl:1:/vms/100:@tmp:NoAccess:\n", "the role PVEAuditor of @tmp on /"},
		"two people of one name": {"user.cfg", "", "user:eve@pve:1:0::::contractor::\n", "user:eve@pve:1:0::::boss::\n" + admin, Wanted,
			"user:eve@pve:1:0::::contractor::\n", "user 'eve@pve'; the role Administrator of eve@pve on /"},
		"one person whom both have added": {"user.cfg", "", "user:eve@pve:1:0::::::\n", "user:eve@pve:1:0::::::\n" + admin, Wanted,
			"user:eve@pve:1:0::::::\n" + admin, ""},
		"the earlier expiry": {"user.cfg", "user:eve@pve:1:50::::::\n", "user:eve@pve:1:10::::::\n", "user:eve@pve:1:0::::::\n", Wanted,
			"user:eve@pve:1:10::::::\n", "'expire' of user 'eve@pve'"},
		"a guest in two pools": {"user.cfg", "pool:a::::\npool:b::::\n", "pool:a::100::\npool:b::::\n", "pool:a::::\npool:b::100::\n", Wanted,
			"pool:a::::\npool:b::100::\n", "'guest 100' of pool 'a'"},
	} {
		merged, conflicts := File(c.path, c.base, c.current, c.wanted, c.winner)
		var places []string
		for _, conflict := range conflicts {
			places = append(places, conflict.String())
		}
		if got := strings.Join(places, "; "); merged != c.merged || got != c.conflicts {
			t.Errorf("%s: got %q with the conflicts %q, want %q with %q", name, merged, got, c.merged, c.conflicts)
		}
	}
}

func TestRemovingAFileKeepsWhatOthersHaveAdded(t *testing.T) {
	const first, second = "local: 100-0\n\ttarget n2\n", "local: 101-0\n\ttarget n2\n"
	for current, want := range map[string]string{first + "\n" + second: second, "# a comment\n" + first: ""} {
		left, conflicts := Without("replication.cfg", first, current, Current)
		if strings.TrimLeft(string(left), "\n") != want || (left == nil) != (want == "") || conflicts != nil {
			t.Errorf("%q: got %q with the conflicts %v, want %q", current, left, conflicts, want)
		}
	}
}
