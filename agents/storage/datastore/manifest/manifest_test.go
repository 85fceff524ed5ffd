package manifest

import (
	"strings"
	"testing"

	"etcpve/agents/storage/datastore/blob"
)

func key(t *testing.T, first byte) *blob.Key {
	k, err := blob.NewKey([32]byte{first})
	if err != nil {
		t.Fatal(err)
	}
	return k
}

var sample = Manifest{Type: "vm", ID: "100", Time: 1700000000,
	Files: []File{{Name: "drive-scsi0.img.fidx", Crypt: Encrypt, Size: 4194304, Sum: strings.Repeat("0", 64)}}}

func TestSignature(t *testing.T) {
	text, err := sample.Encode(key(t, 0))
	if err != nil {
		t.Fatal(err)
	}
	if want := "7f9ac2565cee4554699cb3c01d581cfcab1d903ef19caf5ab51a236780720c20"; !strings.Contains(string(text), want) {
		t.Errorf("not signed with %s:\n%s", want, text)
	}
	if _, err := Parse(text, key(t, 0)); err != nil {
		t.Error(err)
	}
	if _, err := Parse(text, key(t, 1)); err == nil {
		t.Error("another key's")
	}
	forged := strings.Replace(string(text), `"100"`, `"101"`, 1)
	if _, err := Parse([]byte(forged), key(t, 0)); err == nil {
		t.Error("a changed one is accepted")
	}
}

func TestAmend(t *testing.T) {
	text := []byte(`{"backup-type":"vm","backup-id":"100","backup-time":1,"files":[],"signature":null,"later":{"a":1.50},"unprotected":{"chunk_upload_stats":{"count":1}}}`)
	text, err := Amend(text, "notes", "a\nb")
	if err != nil {
		t.Fatal(err)
	}
	m, err := Parse(text, nil)
	if err != nil || m.Unprotected.Notes != "a\nb" || !strings.Contains(string(text), "chunk_upload_stats") || !strings.Contains(string(text), "1.50") {
		t.Errorf("%s: %v", text, err)
	}
	if text, err = Amend(text, "notes", nil); err != nil || strings.Contains(string(text), "notes") {
		t.Errorf("%s: %v", text, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"backup-type":"vm","backup-id":"100","backup-time":1,"files":[{"filename":"a.blob","size":1}],"unprotected":{}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := Parse(text, nil)
		if err != nil {
			return
		}
		written, err := m.Encode(nil)
		if err != nil {
			return
		}
		if again, err := Parse(written, nil); err != nil || again.Size() != m.Size() {
			t.Errorf("got %+v, %v; want %+v", again, err, m)
		}
	})
}
