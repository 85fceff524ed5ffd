package format

import (
	"testing"
)

func TestOnlyTheValuesOfARequestMayContainNUL(t *testing.T) {
	const request = "nodes/n1/tasks/new"
	for _, c := range []struct{ path, content, want string }{
		{request, "type: vzcreate\nid: 100\nostemplate: local:vztmpl/a.tar\nenv: A=1\x00B=2\n", ""},
		{request, "t\x00y\x00p\x00e\x00:\x00 \x00a\x00\n", "the file is saved as UTF-16 without a byte-order mark; save it as UTF-8"},
		{"nodes/n1/lxc/100.conf", "hostname: a\x00b\n", "the file contains a NUL byte, so it is not a text file"},
	} {
		checker := NewChecker(c.path)
		checker.Write([]byte(c.content))
		refused, _ := checker.End()
		got := ""
		for _, problem := range refused {
			got += problem.Message
		}
		if got != c.want {
			t.Errorf("%s: %q: got %q, want %q", c.path, c.content, got, c.want)
		}
	}
}
