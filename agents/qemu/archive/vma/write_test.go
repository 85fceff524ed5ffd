package vma

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestWhatIsWrittenIsRead writes random disks in random pieces, in any order.
func TestWhatIsWrittenIsRead(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 1))
		files := map[string]string{"qemu-server.conf": "memory: 512\n", "qemu-server.fw": ""}
		var devices []Device
		want := map[string][]byte{}
		for _, d := range disks() {
			devices = append(devices, Device{Name: d.Name, Size: int64(len(d.Content))})
			want[d.Name] = d.Content
		}
		var out bytes.Buffer
		w, err := Create(&out, [16]byte{1, 2, 3}, time.Unix(1700000000, 0), files, devices)
		if err != nil {
			t.Fatal(err)
		}
		type piece struct{ device, from, to int }
		var pieces []piece
		for i, d := range devices {
			for from := 0; from < int(d.Size); {
				to := min(from+512*(1+random.IntN(400)), int(d.Size))
				pieces = append(pieces, piece{i, from, to})
				from = to
			}
		}
		random.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
		for _, p := range pieces {
			content := want[devices[p.device].Name][p.from:p.to]
			if len(bytes.Trim(content, "\x00")) == 0 && random.IntN(2) == 0 {
				continue // what does not come is zeros
			}
			if err := w.WriteAt(p.device, content, int64(p.from)); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil || w.Size() != int64(out.Len()) {
			t.Fatalf("%v, %d of %d bytes", err, w.Size(), out.Len())
		}
		got, a, err := extract(out.Bytes())
		if err != nil || !maps.Equal(a.Configs, files) || a.Time.Unix() != 1700000000 {
			t.Fatalf("%v, %+v", err, a)
		}
		for name := range want {
			if !bytes.Equal(got[name], want[name]) {
				t.Errorf("seed %d: %s is not what it was", seed, name)
			}
		}
		readAnywhere(t, random, out.Bytes(), want)
	}
}

// readAnywhere reads random pieces of the disks of an archive, also behind their ends.
func readAnywhere(t *testing.T, random *rand.Rand, archive []byte, want map[string][]byte) {
	_, disks, err := Index(bytes.NewReader(archive), int64(len(archive)))
	if err != nil || len(disks) != len(want) {
		t.Fatalf("%v, %d disks", err, len(disks))
	}
	for _, d := range disks {
		for range 100 {
			got, from := make([]byte, random.IntN(200_000)), random.Int64N(d.Size+10_000)
			there := want[d.Name][min(from, d.Size):min(from+int64(len(got)), d.Size)]
			n, err := d.ReadAt(got, from)
			if n != len(there) || !bytes.Equal(got[:n], there) || (err == nil) != (n == len(got)) {
				t.Fatalf("%s: %d bytes at %d: %d, %v, or they are not what they were", d.Name, len(got), from, n, err)
			}
		}
	}
}

func TestWriterRefusesWhatNobodyCouldRead(t *testing.T) {
	var out bytes.Buffer
	if _, err := Create(&out, [16]byte{}, time.Now(), map[string]string{"qemu-server.conf": strings.Repeat("x", 70_000)}, nil); err == nil ||
		!strings.Contains(err.Error(), "qemu-server.conf") {
		t.Errorf("%v", err)
	}
	w, err := Create(&out, [16]byte{}, time.Now(), nil, []Device{{Name: "drive-scsi0", Size: ClusterSize}})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.WriteAt(0, make([]byte, 512), ClusterSize); err == nil {
		t.Error("it takes what is behind the end of a disk")
	}
	content := make([]byte, ClusterSize)
	if err := w.WriteAt(0, content, 0); err != nil {
		t.Fatal(err)
	}
	if err := w.WriteAt(0, content, 0); err == nil {
		t.Error("it takes a cluster twice")
	}
}

// TestAnotherDecoderAgrees on disks of random sizes and contents.
func TestAnotherDecoderAgrees(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	want := map[string][]byte{"qemu-server.conf": []byte("memory: 512\n")}
	var devices []Device
	for i := range 20 {
		d := Device{Name: fmt.Sprint("drive-scsi", i), Size: 512 * (1 + random.Int64N(3000))}
		content := make([]byte, d.Size)
		for run := range slices.Chunk(content, 1+random.IntN(100_000)) {
			if random.IntN(3) > 0 {
				_, _ = source.Read(run) // never fails
			}
		}
		devices, want[d.Name] = append(devices, d), content
	}
	var archive bytes.Buffer
	w, err := Create(&archive, [16]byte{9}, time.Now(), map[string]string{"qemu-server.conf": "memory: 512\n"}, devices)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range random.Perm(len(devices)) {
		err = errors.Join(err, w.WriteAt(i, want[devices[i].Name], 0))
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	decoder := exec.Command("python3", "testdata/unvma.py", dir)
	decoder.Stdin = &archive
	if out, err := decoder.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, content := range want {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%s is not what it was: %v", name, err)
		}
	}
}
