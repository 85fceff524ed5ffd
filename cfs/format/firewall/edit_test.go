package firewall

import "testing"

func TestEditsLeaveOtherLinesAlone(t *testing.T) {
	const before = "# ours\n[OPTIONS]\nenable: 1\n\n[RULES]\n# the web\nIN ACCEPT -p tcp -dport 80\n\nIN DROP"
	parse := func(content string) *Document { return Parse(Cluster, "cluster.fw", content) }
	must := func(text string, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for _, c := range []struct{ name, got, want string }{
		{"a line in front", must(parse(before).Splice(7, 0, "IN REJECT")), "# ours\n[OPTIONS]\nenable: 1\n\n[RULES]\n# the web\nIN REJECT\nIN ACCEPT -p tcp -dport 80\n\nIN DROP"},
		{"a line replaced", must(parse(before).Splice(3, 1, "enable: 0")), "# ours\n[OPTIONS]\nenable: 0\n\n[RULES]\n# the web\nIN ACCEPT -p tcp -dport 80\n\nIN DROP"},
		{"at the end of a section", must(parse(before).Add("options", "ebtables: 0")), "# ours\n[OPTIONS]\nenable: 1\nebtables: 0\n\n[RULES]\n# the web\nIN ACCEPT -p tcp -dport 80\n\nIN DROP"},
		{"at the end of the file", must(parse(before).Add("rules", "IN REJECT")), before + "\nIN REJECT\n"},
		{"a section between", must(parse(before).Add("aliases", "a 192.0.2.1")), "# ours\n[OPTIONS]\nenable: 1\n\n[ALIASES]\na 192.0.2.1\n\n[RULES]\n# the web\nIN ACCEPT -p tcp -dport 80\n\nIN DROP"},
		{"a section behind", must(parse(before).Begin("group", "[group x]")), before + "\n\n[group x]\n"},
		{"in a new file", must(parse("").Add("rules", "IN DROP")), "[RULES]\nIN DROP\n"},
		{"without a section", parse(before).Remove(2), "# ours\n[RULES]\n# the web\nIN ACCEPT -p tcp -dport 80\n\nIN DROP"},
		{"without the last one", parse(before).Remove(5), "# ours\n[OPTIONS]\nenable: 1\n\n"},
	} {
		if c.got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.name, c.got, c.want)
		}
	}
}
