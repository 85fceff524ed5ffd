package format_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format"
	"etcpve/cfs/format/view"
)

// clusterWith returns a tree whose node n2, with guests 101 and 102, is offline.
func clusterWith(files map[string]string) *view.View {
	all := map[string]string{
		".members":                      `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":0},"n3":{"online":1}}}`,
		"nodes/n1/qemu-server/100.conf": "memory: 64\n", "nodes/n2/qemu-server/101.conf": "memory: 64\n", "nodes/n2/lxc/102.conf": "memory: 64\n",
	}
	maps.Copy(all, files)
	tree := fstest.MapFS{}
	for path, content := range all {
		tree[path] = &fstest.MapFile{Data: []byte(content)}
	}
	return view.New(tree)
}

func TestSavesOfHAFilesAreJudgedByTheCluster(t *testing.T) {
	const resources, commands, status = "ha/resources.cfg", "ha/crm_commands", "ha/manager_status"
	const ignored, moving = "vm: 101\n\tstate ignored\n", `{"service_status":{"vm:100":{"state":"migrate","node":"n1","target":"n2"}}}`
	type files = map[string]string
	for name, c := range map[string]struct {
		before              files
		path, content, want string
	}{
		"a guest of an online node":  {nil, resources, "vm: 100\n", ""},
		"a VM of an offline node":    {nil, resources, "vm: 100\n\nvm: 101\n", ":3: cannot put vm:101 under HA: node n2 is offline"},
		"a disabled container there": {nil, resources, "ct: 102\n\tstate disabled\n", "node n2 is offline"},
		"an ignored one":             {nil, resources, ignored, ""},
		"no longer ignored":          {files{resources: ignored}, resources, "vm: 101\n\tstate started\n", "node n2 is offline"},
		"managed already":            {files{resources: "vm: 101\n"}, resources, "vm: 101\n\tstate stopped\n", ""},
		"an editor removed the file": {files{status: `{"service_status":{"vm:101":{"state":"fence"}}}`}, resources, "vm: 101\n", ""},

		"an order":              {files{resources: "vm: 100\n"}, commands, "migrate vm:100 n3\n", ""},
		"during a migration":    {files{resources: "vm: 100\n", status: moving}, commands, "relocate vm:100 n3\n", "it is moving to node n2"},
		"in JSON":               {files{resources: "vm: 100\n", status: moving}, commands, `{"task":"migrate","sid":"vm:100","node":"n3"}` + "\n", "it is moving"},
		"a line that was there": {files{resources: "vm: 100\n", status: moving, commands: "arm-ha\nmigrate vm:100 n3\n"}, commands, "migrate vm:100 n3\n", ""},
		"after a queued stop":   {files{resources: "vm: 100\n"}, commands, "stop vm:100 60\nmigrate vm:100 n3\n", ":2: cannot migrate"},
		"while disarmed":        {files{resources: "vm: 100\n", status: `{"disarm":{"mode":"ignore"}}`}, commands, "migrate vm:100 n3\n", "HA is disarmed"},
		"after a queued arm-ha": {files{resources: "vm: 100\n", status: `{"disarm":{"mode":"ignore"}}`}, commands, "arm-ha\nmigrate vm:100 n3\n", ""},
		"from an offline node":  {files{resources: "vm: 101\n", status: `{"service_status":{"vm:101":{"state":"started","node":"n2"}}}`}, commands, "migrate vm:101 n3\n", "its node n2 is offline"},
	} {
		checker := format.NewChecker(c.path).In(clusterWith(c.before))
		atWrite := checker.Write([]byte(c.content)) // a shell ignores the error of close
		atEnd, _ := checker.End()
		got := ""
		for _, e := range atEnd {
			got += e.Error()
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) || fmt.Sprint(atWrite) != fmt.Sprint(atEnd) {
			t.Errorf("%s: got %v from the write and %q at the end, want %q", name, atWrite, got, c.want)
		}
	}
}

func TestAnIgnoredResourceMayBeWrittenLineByLine(t *testing.T) {
	const content = "vm: 101\n\tstate ignored\n"
	checker := format.NewChecker("ha/resources.cfg").In(clusterWith(map[string]string{"ha/resources.cfg": content}))
	for line := range strings.Lines(content) {
		if refused := checker.Write([]byte(line)); refused != nil {
			t.Errorf("%q: %v", line, refused)
		}
	}
}

// expectSave compares what a save over a content is refused for with a text, which is "" if it passes.
func expectSave(t *testing.T, path, before, after, want string) {
	t.Helper()
	refused, _ := format.CheckSave(clusterWith(map[string]string{path: before}), path, []byte(after))
	got := ""
	for _, e := range refused {
		got += e.Error()
	}
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("%q over %q: got %q, want %q", after, before, got, want)
	}
}

func TestANewDisableZeroInAnHARuleIsRefused(t *testing.T) {
	const path, rule = "ha/rules.cfg", "node-affinity: home\n\tresources vm:100\n\tnodes n1\n"
	expectSave(t, path, rule, rule+"\tdisable 0\n", ":4:10: disable: this line disables the rule")
	expectSave(t, path, rule+"\tdisable 1\n", rule+"\tdisable no\n", "this line disables the rule")
	expectSave(t, path, rule, rule+"\tdisable 1\n", "")
	expectSave(t, path, rule+"\tdisable 0\n", rule+"\tstrict 1\n\tdisable 0\n", "")
	if format.NewChecker(path).Write([]byte(rule+"\tdisable 0\n")) == nil {
		t.Error("the write has passed, so a shell would report no error")
	}
}
