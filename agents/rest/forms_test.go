package rest

import (
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"

	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

func TestSchemaHasTheFactsOfForms(t *testing.T) {
	const vm, container, storages = "PUT /nodes/{node}/qemu/{vmid}/config", "PUT /nodes/{node}/lxc/{vmid}/config", "POST /storage"
	a := &Agent{Options: Options{Log: slog.New(slog.DiscardHandler), PrivilegesOfKey: privilege.OfKey, Methods: []method.Method{
		{At: vm, Keys: guest.FileKeys(layout.QEMU)}, {At: container, Keys: guest.FileKeys(layout.LXC)},
		{At: storages, Keys: schema.Keys{"content": definitions.Storage.Base["content"], "sparse": schema.Bool().Help("Allocate thinly; the default is 1.")}},
	}}}
	fields := map[string]map[string]formField{}
	for _, m := range a.Methods {
		w := httptest.NewRecorder()
		a.schema(w, httptest.NewRequest("GET", "/schema?at="+url.QueryEscape(m.At), nil))
		var answer struct {
			Data map[string]struct {
				Default                  any
				Privileges, CDPrivileges []string
				Contents                 map[string]storageContent
			}
		}
		if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil {
			t.Fatal(err)
		}
		fields[m.At] = map[string]formField{}
		for key, f := range answer.Data {
			fields[m.At][key] = formField{Default: f.Default, Privileges: f.Privileges, CDPrivileges: f.CDPrivileges, Contents: f.Contents}
		}
	}
	for name, c := range map[string]struct{ got, want []string }{
		"memory":          {fields[vm]["memory"].Privileges, []string{"VM.Config.Memory"}},
		"cloud-init user": {fields[vm]["ciuser"].Privileges, []string{"VM.Config.Cloudinit", "VM.Config.Network"}},
		"startup":         {fields[vm]["startup"].Privileges, []string{"VM.Config.Options"}},
		"disk":            {fields[vm]["ide2"].Privileges, []string{"VM.Config.Disk"}},
		"CD":              {fields[vm]["ide2"].CDPrivileges, []string{"VM.Config.CDROM"}},
		"hook script":     {fields[vm]["hookscript"].Privileges, nil},
		"host name":       {fields[container]["hostname"].Privileges, []string{"VM.Config.Network"}},
		"mount point":     {fields[container]["mp0"].Privileges, []string{"VM.Config.Disk"}},
		"content of LVM":  {fields[storages]["content"].Contents["lvm"].Allowed, []string{"images", "vm-vol", "vm-state", "rootdir", "ct-vol"}},
		"usual content":   {fields[storages]["content"].Contents["cephfs"].Default, []string{"backup"}},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", name, c.got, c.want)
		}
	}
	if got := fields[storages]["sparse"].Default; got != "1" {
		t.Errorf("the default in a description: got %v, want 1", got)
	}
}

func TestAMistakeNamesTheCharacterToLeaveOut(t *testing.T) {
	keys := schema.Keys{"zone": schema.Matching(`[a-z][a-z0-9]*`), "pool": schema.Named("pve-poolid")}
	for _, c := range [][3]string{{"zone", "lab-zone-2", "-"}, {"zone", "1lab", ""}, {"pool", "Team A-1", " "}} {
		if got := mistakeIn(keys, c[0], c[1]); got == nil || got.Character != c[2] {
			t.Errorf("%s=%s: got %+v, want the character %q", c[0], c[1], got, c[2])
		}
	}
}

func TestMistakesOfFields(t *testing.T) {
	for _, c := range []struct {
		name, value, format string
		isWrong             bool
	}{
		{"net0.ip", "10.0.0.5", "pve-ipv4-config", true},
		{"net0.ip", "10.0.0.5/24", "", false},
		{"hostname", "my box", "dns-name", true},
		{"memory", "1", "", true},
		{"net0.unknown", "x", "", false},
		{"unknown", "x", "", false},
	} {
		got := mistakeIn(guest.FileKeys(layout.LXC), c.name, c.value)
		if c.isWrong != (got != nil) || got != nil && (got.Format != c.format || got.Reason == "") {
			t.Errorf("%s=%s: got %+v, want a mistake: %t, with the format %q", c.name, c.value, got, c.isWrong, c.format)
		}
	}
}
