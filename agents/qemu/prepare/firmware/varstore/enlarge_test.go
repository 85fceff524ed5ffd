package varstore

import (
	"bytes"
	"slices"
	"testing"

	"etcpve/fixtures/ovmf"
)

// TestEveryStageOfEnlargeHasAllVariables also cuts each stage off after each of its sectors, in
// both directions.
func TestEveryStageOfEnlargeHasAllVariables(t *testing.T) {
	image := ovmf.Read(t, "/usr/share/OVMF/OVMF_VARS.ms.fd")
	template := ovmf.Read(t, "/usr/share/OVMF/OVMF_VARS_4M.ms.fd")
	s := open(t, image)
	if err := s.Set(Global, "PK", []byte("the guest's own")); err != nil {
		t.Fatal(err)
	}
	writes := s.Commit()
	carryOut(image, writes[:len(writes)-3]) // the change is only in the journal
	want := s.others(t, "")
	stages, err := Enlarge(image, template)
	if err != nil {
		t.Fatal(err)
	}
	const sector = 512
	disk := append(image, make([]byte, len(template)-len(image))...)
	for i, stage := range stages {
		for cut := sector; cut <= len(stage); cut += sector {
			if bytes.Equal(disk[cut-sector:cut], stage[cut-sector:cut]) || cut > len(image)+sector && cut < len(stage) {
				continue
			}
			for _, torn := range [][]byte{slices.Concat(stage[:cut], disk[cut:]), slices.Concat(disk[:cut], stage[cut:])} {
				if !slices.Equal(open(t, torn).others(t, ""), want) {
					t.Fatalf("stage %d, cut at %#x: the variables differ", i, cut)
				}
			}
		}
		disk = stage
	}
	final := open(t, disk)
	_, free, _ := final.variables()
	if SizeOf(disk) != len(template) || len(bytes.Trim(disk[free:final.end], "\xff")) != 0 || !bytes.Equal(disk[final.end:], template[final.end:]) {
		t.Errorf("the result has %d bytes, and is not the template with the old variables", SizeOf(disk))
	}
}
