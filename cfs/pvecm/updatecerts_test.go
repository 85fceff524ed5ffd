package pvecm

import (
	"net/netip"
	"os"
	"testing"
	"time"

	"etcpve/cfs/join"
	"etcpve/cfs/layout/pvefs"
)

func TestACertificateFollowsTheAddressesOnRequest(t *testing.T) {
	const name = "nodes/n1/pve-ssl.pem"
	p := mountedTree{mount: pvefs.At(plant(t, map[string]string{name: "", "priv/other": ""})), node: "n1", now: time.Now(), say: t.Logf}
	update := func(addresses []netip.Addr) (certificate, key string) {
		t.Helper()
		p.addresses = addresses
		if err := p.certificates(); err != nil {
			t.Fatal(err)
		}
		text, _ := os.ReadFile(p.mount.Path(name))
		parsed, err := join.ParseCertificate(text)
		if err != nil {
			t.Fatal(err)
		}
		return string(text), string(parsed.RawSubjectPublicKeyInfo)
	}
	first, firstKey := update(nil)
	if same, _ := update(join.Addresses()); same != first {
		t.Error("a certificate that has all addresses was renewed")
	}
	if renewed, key := update([]netip.Addr{netip.MustParseAddr("203.0.113.77")}); renewed == first || key != firstKey {
		t.Errorf("with a new address: renewed is %t, and the key is the same is %t; want both", renewed != first, key == firstKey)
	}
}
