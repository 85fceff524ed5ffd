package ipam_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/golden"
	"etcpve/plugins/dns/powerdns"
	"etcpve/plugins/ipam/netbox"
	"etcpve/plugins/ipam/phpipam"
)

func readGolden(t *testing.T, name string, into any) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(golden.Dir(t, "sdn"), name))
	if err == nil && into != nil {
		err = json.Unmarshal(content, into)
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

type subnetStep struct {
	Call, Hostname, MAC string
	IP, Returns         netip.Addr
	VMID                uint32 `json:",string"`
	IsGateway           bool   `json:"is_gateway"`
	DNSFails            bool   `json:"dns_registration_fails"`
	Error               string
	DB                  any `json:"ipam_db"`
}

type brokenDNS struct{ ipam.NameServer }

func (brokenDNS) Lookup(context.Context, string, ipam.Name) ([]ipam.Name, error) { return nil, nil }
func (brokenDNS) Add(context.Context, string, ipam.Name) error                   { return errors.New("refused") }
func (brokenDNS) Remove(context.Context, string, ipam.Name) error                { return nil }

func (c *cluster) doSubnetStep(z ipam.Zone, id string, s subnetStep) error {
	_, prefix := sdn.SplitSubnetID(id)
	stored, err := c.Read()
	c.must(err)
	switch s.Call {
	case "add_subnet":
		for _, n := range z.Networks {
			err = c.AddSubnet(c.Context(), z, n)
		}
	case "del_subnet":
		for _, subnet := range stored.Subnets() {
			err = c.RemoveSubnet(c.Context(), z, subnet)
		}
	case "add_ip":
		err = c.Add(c.Context(), z, sdn.Address{IP: s.IP, Gateway: s.IsGateway, VMID: s.VMID, Hostname: s.Hostname, MAC: s.MAC})
	case "del_ip":
		if old, exists := stored.Find(z.Name, prefix, s.IP); exists {
			err = c.Replace(c.Context(), z, ipam.Replacement{Old: old})
		}
	case "add_next_free_ip":
		for _, n := range z.Networks {
			err = c.Assign(c.Context(), z, ipam.NIC{VMID: s.VMID, Bridge: n.VNet, MAC: s.MAC, Hostname: s.Hostname}, []int{4})
		}
	default:
		c.Fatalf("unknown call %s", s.Call)
	}
	return err
}

func TestGoldenSubnets(t *testing.T) {
	cases, _ := os.ReadDir(filepath.Join(golden.Dir(t, "sdn"), "subnets"))
	for _, dir := range cases {
		golden.Case(t, "sdn", dir.Name(), func(t *testing.T) {
			var want struct {
				Zone  string
				ID    string `json:"subnet_id"`
				Steps []subnetStep
			}
			readGolden(t, "subnets/"+dir.Name()+"/case.json", &want)
			c := newCluster(t, map[string]string{sdn.DNSFile: "powerdns: broken\n"})
			c.Plugins.DNS["powerdns"] = func(sdn.Server) ipam.NameServer { return brokenDNS{} }
			for i, s := range want.Steps {
				running := readGolden(t, "subnets/"+dir.Name()+"/sdn_config.json", nil)
				if s.DNSFails {
					running = strings.Replace(running, `"simple"`, `"simple", "dns": "broken", "dnszone": "example.test"`, 1)
				}
				c.put(sdn.RunningFile, running)
				zones, err := ipam.ReadZones(view.Of(c.Tree))
				c.must(err)
				z := zones.Zone(want.Zone)
				if err := c.doSubnetStep(z, want.ID, s); (err == nil) != (s.Error == "") || err != nil && !strings.Contains(err.Error(), s.Error) {
					t.Errorf("%s, step %d: got %v, want %q", dir.Name(), i, err, s.Error)
				}
				var got any
				content, _ := os.ReadFile(c.Tree.Path(sdn.AddressesFile))
				if _ = json.Unmarshal(content, &got); !reflect.DeepEqual(got, s.DB) {
					t.Errorf("%s, step %d: got %v, want %v", dir.Name(), i, got, s.DB)
				}
			}
		})
	}
}

type request struct {
	Method, URL string
	Headers     map[string]string
	Body        any
}

// A recorder answers a plugin's requests in place of a server, and keeps the last one.
type recorder struct {
	last   request
	answer func(*http.Request) any
}

func (rec *recorder) RoundTrip(r *http.Request) (*http.Response, error) {
	rec.last = request{Method: r.Method, URL: r.URL.String(), Headers: map[string]string{}}
	for name := range r.Header {
		rec.last.Headers[strings.Replace(name, "-Api-", "-API-", 1)] = r.Header.Get(name)
	}
	if r.Body != nil {
		_ = json.NewDecoder(r.Body).Decode(&rec.last.Body)
	}
	content, err := json.Marshal(rec.answer(r))
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(content))}, err
}

func goldenServer(t *testing.T, file, id string) sdn.Server {
	var config struct{ IDs map[string]object }
	readGolden(t, file, &config)
	s := sdn.Server{Section: sdn.Section{ID: id, Values: map[string][]string{}}}
	for key, value := range config.IDs[id] {
		s.Values[key] = []string{fmt.Sprint(value)}
	}
	return s
}

func TestGoldenIPAMs(t *testing.T) {
	type ipamCase struct {
		Name, Plugin, Operation string
		CIDR                    netip.Prefix
		Arguments               struct {
			ipam.Record
			IsGateway bool `json:"is_gateway"`
		}
		Lookups struct {
			Prefix *int `json:"prefix_id"`
			IP     int  `json:"ip_id"`
		}
		Want request `json:"expected_request"`
	}
	for _, c := range golden.Cases[ipamCase](t, "sdn", "ipams") {
		golden.Case(t, "sdn", c.Name, func(t *testing.T) {
			rec := &recorder{answer: func(r *http.Request) any {
				if r.Method != http.MethodGet {
					return object{"success": true, "data": "10.0.0.1", "address": "10.0.0.1/24"}
				}
				found := []object{}
				if c.Lookups.Prefix != nil {
					found = append(found, object{"id": c.Lookups.Prefix, "sectionId": 1})
				}
				return object{"success": true, "data": found, "results": found}
			}}
			server := goldenServer(t, "ipams/"+c.Plugin+"/ipam_config.json", c.Plugin)
			nb, php := netbox.New(pvefs.At(t.TempDir()), server), phpipam.New(pvefs.At(t.TempDir()), server)
			nb.HTTP.Transport, php.HTTP.Transport = rec, rec
			backend, record := map[string]ipam.Backend{"netbox": nb, "phpipam": php}[c.Plugin], c.Arguments.Record
			if record.Gateway = c.Arguments.IsGateway; c.Operation == "update_ip" {
				record.ID = fmt.Sprint(c.Lookups.IP)
			}
			var err error
			if c.Operation == "add_subnet" {
				_, err = backend.AddSubnet(t.Context(), c.CIDR)
			} else {
				_, err = backend.Put(t.Context(), c.CIDR, record)
			}
			if err != nil || !reflect.DeepEqual(rec.last, c.Want) {
				t.Errorf("%s: got %v, %v\nwant %v", c.Name, rec.last, err, c.Want)
			}
		})
	}
}

func TestGoldenDNS(t *testing.T) {
	type dnsCase struct {
		Name, Operation, Zone, Hostname string
		IP                              netip.Addr
		Existing                        []netip.Addr `json:"existing_addresses"`
		Want                            request      `json:"expected_request"`
	}
	for _, c := range golden.Cases[dnsCase](t, "sdn", "dns") {
		golden.Case(t, "sdn", c.Name, func(t *testing.T) {
			name := ipam.Name{Host: c.Hostname, IP: c.IP, IsPointer: strings.Contains(c.Operation, "ptr")}
			if !name.IsPointer {
				name.Host += "." + c.Zone
			}
			rec := &recorder{answer: func(*http.Request) any {
				records := []object{}
				for _, ip := range c.Existing {
					records = append(records, object{"content": ip})
				}
				return object{"rrsets": []object{{"name": name.Host + ".", "type": map[bool]string{true: "A", false: "AAAA"}[c.IP.Is4()], "records": records}}}
			}}
			server := powerdns.New(pvefs.At(t.TempDir()), goldenServer(t, "dns/powerdns/dns_config.json", "powerdns"))
			server.HTTP.Transport = rec
			var err error
			switch c.Operation[:3] {
			case "add":
				err = server.Add(t.Context(), c.Zone, name)
			case "del":
				err = server.Remove(t.Context(), c.Zone, name)
			default:
				err = server.CheckZone(t.Context(), c.Zone)
			}
			if err != nil || !reflect.DeepEqual(rec.last, c.Want) {
				t.Errorf("%s: got %v, %v\nwant %v", c.Name, rec.last, err, c.Want)
			}
		})
	}
}
