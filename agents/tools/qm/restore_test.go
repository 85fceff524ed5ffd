package qm

import (
	"errors"
	"os"
	"strings"
	"testing"

	"etcpve/agents/qemu/archive/vma/vmatest"
)

// TestRestore makes VMs of an archive that is named by a path relative to the shell's
// folder, which the agent does not know.
func TestRestore(t *testing.T) {
	p := newPlace(t)
	t.Chdir(t.TempDir())
	const config = "memory: 32\nname: old\nscsi0: local:100/vm-100-disk-0.raw,size=1M\n#qmdump#map:scsi0:drive-scsi0:local:raw:\n"
	archive := vmatest.Make(map[string]string{"qemu-server.conf": config}, vmatest.Disk{Name: "drive-scsi0", Content: make([]byte, 1<<20)})
	must(t, os.WriteFile("vzdump-qemu-100-2026_11_20-03_00_00.vma", archive, 0o644))
	restore := func(line string) string {
		var out, said strings.Builder
		NewRestore(p).Run(t.Context(), strings.Fields(line), nil, &out, &said)
		return out.String() + said.String()
	}
	if got := restore("vzdump-qemu-100-2026_11_20-03_00_00.vma 300"); strings.Contains(got, "400") {
		t.Error(got)
	}
	if got := p.qm(t, "create 301 --archive vzdump-qemu-100-2026_11_20-03_00_00.vma --name new"); !strings.HasSuffix(got, "\n0") {
		t.Error(got)
	}
	in, feed, err := os.Pipe()
	must(t, err)
	defer in.Close()
	_, err = feed.Write(archive) // which fits into the pipe
	must(t, errors.Join(err, feed.Close()))
	if code := NewRestore(p).Run(t.Context(), []string{"-", "303"}, in, t.Output(), t.Output()); code != 0 {
		t.Errorf("from standard input: exit status %d", code)
	}
	for vmid, name := range map[string]string{"303": "name: old\n", "300": "name: old\n", "301": "name: new\n"} {
		text, err := os.ReadFile(p.Tree.Path("nodes/n1/qemu-server", vmid+".conf"))
		if err != nil || !strings.Contains(string(text), name) || !strings.Contains(string(text), "scsi0: local:"+vmid+"/vm-"+vmid+"-disk-0.raw") {
			t.Errorf("%s: %v\n%s", vmid, err, text)
		}
	}
	for line, want := range map[string]string{
		"- 302": "there is no standard input",
		"vzdump-qemu-100-2026_11_20-03_00_00.vma 100": "VM 100 already exists on node 'n1'",
		"no.vma 302": "no.vma",
	} {
		if got := restore(line); !strings.Contains(got, want) {
			t.Errorf("qmrestore %s: %q, want %q", line, got, want)
		}
	}
}
