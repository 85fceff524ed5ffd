package methods

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"etcpve/agents/rest/resttest"
)

func TestSpecificContentTypesRestrictNewVolumes(t *testing.T) {
	tree, s := serve(t)
	tree.Put("nodes/n1/qemu-server/100.conf", "memory: 16\n")
	tree.Put("nodes/n1/lxc/101.conf", "memory: 16\n")
	for _, content := range []string{"vm-vol", "vm-state", "ct-vol"} {
		s.Want([][3]string{{"POST /storage type=dir&storage=" + content + "&content=" + content + "&path=" + tree.Mount.Dir() + "/" + content, `{"storage":`, ""}})
		for file, kind := range map[string]string{"vm-100-disk-0.raw": "vm-vol", "vm-100-state-a.raw": "vm-state", "vm-101-disk-0.raw": "ct-vol"} {
			vmid, want := file[3:6], fmt.Sprintf(`null,"message":"storage '%s' does not support content-type`, content)
			if kind == content {
				want = fmt.Sprintf(`"%s:%s/%s"}`, content, vmid, file)
			}
			s.Want([][3]string{{"POST /nodes/n1/storage/" + content + "/content size=1M&vmid=" + vmid + "&filename=" + file, want, ""}})
		}
		if got := listed(t, s, "/nodes/n1/storage/"+content+"/content", "vtype"); got != content {
			t.Errorf("%s lists volumes of the types %q, want one of its own", content, got)
		}
	}
	for filter, want := range map[string]string{"images": "local vm-state vm-vol", "vm-state": "local vm-state", "rootdir": "ct-vol local"} {
		if got := listed(t, s, "/nodes/n1/storage?enabled=1&content="+filter, "storage"); got != want {
			t.Errorf("the storages for %s are %q, want %q", filter, got, want)
		}
	}
}

func TestGeneralContentTypesIncludeTheSpecificOnes(t *testing.T) {
	tree, s := serve(t)
	tree.Put("storage.cfg", "dir: one\n\tpath "+tree.Mount.Dir()+"/one\n\tcontent images,rootdir\n")
	tree.Put("nodes/n1/lxc/101.conf", "memory: 16\n")
	for _, file := range []string{"100/vm-100-disk-0.raw", "100/vm-100-state-a.raw", "101/vm-101-disk-0.raw"} {
		tree.Put("one/images/"+file, "x")
	}
	for filter, want := range map[string]string{"images": "vm-vol vm-state", "vm-vol": "vm-vol", "vm-state": "vm-state", "ct-vol": "ct-vol"} {
		if got := listed(t, s, "/nodes/n1/storage/one/content?content="+filter, "vtype"); got != want {
			t.Errorf("the volumes of the type %s are %q, want %q", filter, got, want)
		}
	}
	s.Want([][3]string{
		{"PUT /storage/one shared=1", `{"storage":"one"`, ""},
		{"GET /storage/one", `{"content":"images,rootdir"`, ""},
	})
	if text := tree.Read("storage.cfg"); !strings.Contains(text, "\tcontent images,rootdir\n") {
		t.Errorf("an edit has changed the content types:\n%s", text)
	}
}

// listed returns one key of each entry in a list of the API.
func listed(t *testing.T, s *resttest.Server, path, key string) string {
	t.Helper()
	_, body := s.Ask("GET", "/api2/json"+path, resttest.Root, nil)
	var answer struct{ Data []map[string]any }
	if err := json.Unmarshal([]byte(body), &answer); err != nil {
		t.Fatal(err)
	}
	var values []string
	for _, entry := range answer.Data {
		values = append(values, fmt.Sprint(entry[key]))
	}
	return strings.Join(values, " ")
}
