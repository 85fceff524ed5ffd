package methods

import (
	"regexp"
	"testing"

	"etcpve/agents/rest/resttest"
)

func TestThingsWithASectionEach(t *testing.T) {
	tree, s := serve(t)
	tree.Put(".members", `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1}}}`)
	tree.Put("nodes/n1/qemu-server/100.conf", "name: web\n")
	s.Want([][3]string{
		{"POST /cluster/mapping/dir id=share&map=node%3Dn1%2Cpath%3D%2Fsrv&map=node%3Dn2%2Cpath%3D%2Fdata&description=x", `null}`, `null,"message":"Permission check failed (/mapping/dir, Mapping.Modify)"`},
		{"POST /cluster/mapping/dir id=share&map=node%3Dn1%2Cpath%3D%2Fsrv", `null,"message":"directory mapping 'share' already exists"`, ""},
		{"POST /cluster/mapping/dir id=other&map=node%3Dn1", `null,"message":"Parameter verification failed.\n","errors":{"map"`, ""},
		{"GET /cluster/mapping/dir", `[{"description":"x","digest":"`, "[]}"},
		{"PUT /cluster/mapping/dir/share delete=description", `null}`, ""},
		{"GET /cluster/mapping/dir/share", `{"digest":"`, `null,"message":"Permission check failed`},
		{"DELETE /cluster/mapping/dir/none", `null,"message":"directory mapping 'none' does not exist"}`, ""},
		{"POST /cluster/metrics/server/one type=influxdb&server=10.0.0.1&port=8089", `null}`, ""},
		{"PUT /cluster/metrics/server/one server=10.0.0.1&port=8090&path=x", `null,"message":"Parameter verification failed.\n","errors":{"path":"metric servers of type 'influxdb' do not have this option"}`, ""},
		{"GET /cluster/metrics/server/one", `{"digest":"`, ""},
		{"GET /cluster/jobs/schedule-analyze?schedule=2026-12-24%2018:00&starttime=1700000000&iterations=1", `[{"timestamp":`, ""},
		{"GET /cluster/jobs/schedule-analyze?schedule=never", `null,"message":"Parameter verification failed.`, ""},
	})
	if got, want := tree.Read("mapping/directory.cfg"), "share\n\tmap node=n1,path=/srv\n\tmap node=n2,path=/data\n\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := tree.Read("status.cfg"), "influxdb: one\n\tport 8089\n\tserver 10.0.0.1\n\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestJobsThatBringUsers(t *testing.T) {
	tree, s := serve(t)
	tree.Put("priv/jobs/realm-sync-staff.json", `{"node":"n1","upid":"UPID:n1:00000001:00000001:65920080:auth-realm-sync:corp:root@pam:"}`)
	s.Want([][3]string{
		{"POST /cluster/jobs/realm-sync/staff realm=corp&schedule=1:00", `null,"message":"Parameter verification failed.\n","errors":{"scope":"property is missing`, ""},
		{"POST /cluster/jobs/realm-sync/staff realm=corp&schedule=2026-12-24%2018:00&scope=both&enabled=0", `null}`, `null,"message":"Permission check failed (/access/realm/corp, Realm.AllocateUser)"`},
		{"PUT /cluster/jobs/realm-sync/staff schedule=sat%203:00&scope=users&comment=x", `null}`, `null,"message":"Permission check failed (/access/realm/corp, Realm.AllocateUser)"`},
		{"PUT /cluster/jobs/realm-sync/staff schedule=sometimes", `null,"message":"Parameter verification failed.`, ""},
		{"GET /cluster/jobs/realm-sync", `[{"comment":"x",`, `null,"message":"Permission check failed`},
	})
	if _, body := s.Ask("GET", "/api2/json/cluster/jobs/realm-sync", resttest.Root, nil); !regexp.MustCompile(`"enabled":0,"id":"staff","last-run":1704067200,"next-run":\d+,"realm":"corp","schedule":"sat 3:00","scope":"users"`).MatchString(body) {
		t.Error(body)
	}
	s.Want([][3]string{
		{"DELETE /cluster/jobs/realm-sync/staff", `null}`, `null,"message":"Permission check failed (/, Sys.Modify)"`},
		{"GET /cluster/jobs/realm-sync", `[]}`, ""},
	})
}

func TestProfiles(t *testing.T) {
	tree, s := serve(t)
	tree.Put("virtual-guest/profiles.cfg", "# by hand\nct: small\n\tonboot\n")
	tree.Put("nodes/n1/qemu-server/100.conf", "use: small\n")
	const denied = `null,"message":"Permission check failed`
	s.WantInPerson([][3]string{
		{"PUT /etcpve/profiles/vm/small cores=2", `null,"message":"VM profile 'small' does not exist"`, denied},
		{"POST /etcpve/profiles/vm id=small&cores=2&memory=512", `null}`, denied},
		{"POST /etcpve/profiles/vm id=small", `null,"message":"VM profile 'small' already exists"`, ""},
		{"POST /etcpve/profiles/vm id=other&name=web", `null,"message":"Parameter verification failed`, ""},
		{"PUT /etcpve/profiles/vm/small cores=4&delete=memory", `null}`, ""},
		{"PUT /etcpve/profiles/vm/small delete=swap", `null,"message":"Parameter verification failed`, ""},
		{"GET /etcpve/profiles/vm", `[{"cores":4,"id":"small"}]`, denied},
		{"GET /etcpve/profiles/ct", `[{"id":"small","onboot":1}]`, ""},
		{"DELETE /etcpve/profiles/vm/small", `null,"message":"`, denied}, // VM 100 uses it
		{"DELETE /etcpve/profiles/ct/small", `null}`, ""},
	})
	if got, want := tree.Read("virtual-guest/profiles.cfg"), "# by hand\nvm: small\n\tcores 4\n\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
