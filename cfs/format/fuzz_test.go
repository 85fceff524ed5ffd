package format_test

import (
	"bytes"
	"regexp"
	"testing"

	"etcpve/cfs/format"
	"etcpve/cfs/format/backupcron"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/vmlist"
)

// FuzzEveryFile gives one text to the reader of every row of the table.
func FuzzEveryFile(f *testing.F) {
	for _, seed := range []string{
		"key: value\n", "type: name\n\tkey a=1,b=2\n", "[global]\nkey = value\n", "auto vmbr0\niface vmbr0 inet static\n",
		"192.0.2.1 n1\n", "nameserver 192.0.2.1\n", "0 2 * * 6 root vzdump 100\n", `{"zones":{}}`,
	} {
		f.Add([]byte(seed))
	}
	placeholder := regexp.MustCompile(`\{\w+\}`)
	var paths []string
	for _, file := range format.Files() {
		paths = append(paths, placeholder.ReplaceAllString(file.Pattern, "100"))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		for _, path := range paths {
			refused, _ := format.Check(path, content)
			for _, e := range refused {
				if e.Message == "" {
					t.Errorf("%s is refused without a reason: %+v", path, e)
				}
			}
		}
	})
}

func FuzzCephConf(f *testing.F) {
	f.Add("[global]\n\tfsid = 1 # comment\nmon host = a \\\n b\n")
	f.Fuzz(func(t *testing.T, content string) {
		written := cephconf.Parse(content).String()
		if again := cephconf.Parse(written).String(); again != written {
			t.Errorf("got %q, want %q", again, written)
		}
	})
}

func FuzzKeptRecords(f *testing.F) {
	f.Add([]byte("{}"))
	f.Fuzz(func(t *testing.T, content []byte) {
		records, err := kept.ParseRecords(content)
		if err != nil {
			return
		}
		if _, err := kept.ParseRecords(records.Bytes()); err != nil {
			t.Errorf("cannot read %q, which was written for %q: %v", records.Bytes(), content, err)
		}
	})
}

func FuzzAddresses(f *testing.F) {
	f.Add(`{"zones":{"z":{"subnets":{"10.0.0.0/24":{"ips":{"10.0.0.1":{"gateway":1}}}}}}}`)
	f.Fuzz(func(t *testing.T, content string) {
		addresses, err := sdn.ParseAddresses(content)
		if err != nil {
			return
		}
		written, err := addresses.Encode()
		if err != nil {
			t.Fatal(err)
		}
		again, err := sdn.ParseAddresses(string(written))
		if err != nil {
			t.Fatal(err)
		}
		if got, want := len(again.All()), len(addresses.All()); got != want {
			t.Errorf("got %d addresses from %s, want %d", got, written, want)
		}
	})
}

// FuzzLenientParsers has the parsers that skip what they do not understand. They must return, and
// leave their input as it is.
func FuzzLenientParsers(f *testing.F) {
	for _, seed := range []string{
		"node: n1\n", "vm: 100\n\tstate started\n", "osd: n1-a\n\tnode n1\n", "0 2 * * 6 root vzdump 100 --mode stop\n",
		`{"version":1,"ids":{"100":{"node":"n1","type":"qemu","version":1}}}`, `{"zones":{"ids":{"z":{"type":"simple"}}}}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		text := string(content)
		holding.Parse(content)
		resources.Parse(text)
		cephcluster.Parse(text)
		cephcluster.ParseStatus(text)
		vmlist.ParseLabels(text)
		_, _ = vmlist.Parse(string(content))
		_, _ = backupcron.Parse(text)
		_, _ = sdn.ParseRunning(text)
		if !bytes.Equal(content, []byte(text)) {
			t.Errorf("a parser has changed %q to %q", text, content)
		}
	})
}
