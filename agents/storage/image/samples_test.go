package image

import (
	"os/exec"
	"path/filepath"
	"testing"
)

func TestSamplesTellATruncationFromOrdinaryUse(t *testing.T) {
	const regrow = `size=$(stat -c %s $0); truncate -s $((size / 2)) $0; truncate -s $size $0`
	for change, want := range map[string]bool{
		regrow:                              true,
		regrow + `; qemu-img resize $0 +1M`: true,
		`qemu-io -c 'write -P 2 0 8M' $0`:   false,
		`qemu-io -d unmap -c 'discard 0 1G' -c 'discard 1G 1G' -c 'discard 2G 1G' -c 'discard 3G 1G' $0`: false,
		`seq -f 'write -z %gk 512k' 4 512 8192 | qemu-io $0`:                                             false,
		`qemu-img snapshot -a blank $0; qemu-img snapshot -d blank $0`:                                   false,
		`qemu-img snapshot -a blank $0; qemu-img resize --preallocation=metadata $0 +1G`:                 false,
		`qemu-img create -f qcow2 -o preallocation=metadata $0.new 4G; mv $0.new $0`:                     false,
	} {
		for _, preallocation := range []string{"off", "metadata"} {
			path := filepath.Join(t.TempDir(), "disk.qcow2")
			samples, _ := resampleAfter(t, path, preallocation, `qemu-img create -f qcow2 -o preallocation=$1 $0 4G; qemu-img snapshot -c blank $0; qemu-io -c 'write -P 1 0 8M' $0`, Samples{})
			if _, got := resampleAfter(t, path, preallocation, change, samples); got != want {
				t.Errorf("preallocation=%s, %s: got a loss: %t, want %t", preallocation, change, got, want)
			}
		}
	}
}

func TestSmallWritesOfZerosAreNoLoss(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk.qcow2")
	samples, _ := resampleAfter(t, path, "metadata", `qemu-img create -f qcow2 -o preallocation=$1 $0 1G; seq -f 'write -P 1 %gM 4k' 600 100 900 | qemu-io $0`, Samples{})
	if _, hasLost := resampleAfter(t, path, "", `seq -f 'write -P 0 %gM 4k' 600 100 900 | qemu-io $0`, samples); hasLost {
		t.Error("blocks that the guest has zeroed count as lost")
	}
}

// resampleAfter runs a script with the image as $0 and its preallocation as $1, and calls Resample.
func resampleAfter(t *testing.T, path, preallocation, script string, earlier Samples) (Samples, bool) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script, path, preallocation).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	now, hasLost, err := Resample(path, earlier)
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return now, hasLost
}
