package links

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/format/interfaces"
)

// enterBenchmark runs a benchmark once in namespaces of its own, and returns nil unless this is that run.
func enterBenchmark(b *testing.B) *machine {
	if os.Getenv("LINKS_TEST_NAMESPACE") != "" {
		return newMachine(b)
	}
	for line := range strings.Lines(rerun(b, "-test.run=^$", "-test.benchtime=1x", "-test.bench=^"+b.Name()+"$")) {
		if words := strings.Fields(line); strings.HasPrefix(line, b.Name()) {
			for n := 2; n+1 < len(words); n += 2 {
				var value float64
				if _, err := fmt.Sscan(words[n], &value); err == nil {
					b.ReportMetric(value, words[n+1])
				}
			}
		}
	}
	b.ReportMetric(0, "ns/op")
	return nil
}

// timeSet measures all that an agent does for a file: parse it, convert it and apply it.
func (m *machine) timeSet(text string, wantSteps int) time.Duration {
	start := time.Now()
	c, err := FromInterfaces(interfaces.Parse(text, nil))
	r, err2 := m.Set(m.Context(), c)
	took := time.Since(start)
	if err != nil || err2 != nil || r.Err() != nil || wantSteps >= 0 && len(r.Steps) != wantSteps {
		m.Fatalf("%v, %v, %v after %d steps, want %d", err, err2, r.Err(), len(r.Steps), wantSteps)
	}
	return took
}

// BenchmarkThousandPorts compares with "ifreload -a", for a bridge with 1,000 ports. Without an installed
// ifupdown2, IFUPDOWN2 names a directory into which "dpkg -x" has unpacked Debian's package.
func BenchmarkThousandPorts(b *testing.B) {
	unpacked := os.Getenv("IFUPDOWN2")
	if _, err := os.Stat("/usr/share/ifupdown2"); err != nil && unpacked == "" {
		b.Skip(err)
	}
	m := enterBenchmark(b)
	if m == nil {
		return
	}
	program := "ifreload"
	if unpacked != "" {
		m.sh("mount -t overlay -o lowerdir=%s/usr/share:/usr/share share /usr/share; cp -r %[1]s/etc/network /etc; ln -s /usr/share/ifupdown2/__main__.py /run/ifreload", unpacked)
		program = "/usr/bin/python3 /run/ifreload"
	}
	m.sh("mkdir -p /run/network /etc/network; for dir in /var/tmp /var/log; do mount -t tmpfs state $dir; done; for dir in /etc/network/if-*.d; do rm -f $dir/*; done")
	var ports []string
	create, stanzas := "netns add switch", ""
	for n := range 1000 {
		ports = append(ports, fmt.Sprint("eth", n))
		create += fmt.Sprintf("; link add eth%d type veth peer name port%[1]d netns switch", n)
		stanzas += ports[n] + " inet manual:\n"
	}
	m.ip("", create)
	version := func(n int) string {
		return file(fmt.Sprintf("%svmbr0 inet static: bridge-ports %s; bridge-stp off; bridge-fd 0; address 10.0.0.%d/24", stanzas, strings.Join(ports, " "), n))
	}
	ifreload := func(text string) time.Duration {
		if err := os.WriteFile("/etc/network/interfaces", []byte(text), 0o644); err != nil {
			b.Fatal(err)
		}
		start := time.Now()
		m.sh("%s -a", program)
		return time.Since(start)
	}
	mean := func(measure func(n int) time.Duration) float64 {
		return (measure(2) + measure(3) + measure(1)).Seconds() / 3
	}
	m.timeSet(version(1), -1)
	same := mean(func(int) time.Duration { return m.timeSet(version(1), 0) })
	changed := mean(func(n int) time.Duration { return m.timeSet(version(n), 2) })
	ifreload(version(1)) // it records its state
	theirSame, theirChanged := ifreload(version(1)).Seconds(), ifreload(version(4)).Seconds()
	m.equal("what ifreload did", m.sh("ip -o -4 address show vmbr0 | awk '{ print $4 }'; ls /sys/class/net/vmbr0/brif | wc -l"), "10.0.0.4/24\n1000")
	b.ReportMetric(1000*same, "ms-unchanged")
	b.ReportMetric(1000*changed, "ms-changed")
	b.ReportMetric(theirSame/same, "times-faster-unchanged")
	b.ReportMetric(theirChanged/changed, "times-faster-changed")
}

// BenchmarkBridges applies 4,094 bridges, the number of VLANs.
func BenchmarkBridges(b *testing.B) {
	m := enterBenchmark(b)
	if m == nil {
		return
	}
	var short strings.Builder
	for n := range 4094 {
		fmt.Fprintf(&short, "vnet%d: bridge_ports none; address 10.%d.%d.1/24\n", n, n/256, n%256)
	}
	text := file(short.String())
	b.ReportMetric(m.timeSet(text, 4*4094).Seconds(), "s-created")
	m.equal("the bridges", m.sh("ip -o -4 address show up | grep -c vnet"), "4094")
	b.ReportMetric(m.timeSet(text, 0).Seconds(), "s-unchanged")
	b.ReportMetric(m.timeSet("", 4094).Seconds(), "s-deleted")
}
