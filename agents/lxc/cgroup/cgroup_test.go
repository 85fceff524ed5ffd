package cgroup

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

func TestCPUsThatFewestHaveAreChosen(t *testing.T) {
	for _, c := range []struct {
		cores int
		cpus  string
		taken map[int]int
		want  string
	}{
		{2, "0-3", nil, "0,1"},
		{2, "0-3", map[int]int{0: 2, 1: 1, 2: 1, 3: 0}, "1,3"},
		{4, "0-3", nil, ""},
		{1, "4,6-7", map[int]int{4: 1}, "6"},
		{0, "0-3", nil, ""},
	} {
		if got := Choose(c.cores, CPUs(c.cpus), c.taken); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// TestVersionsOfANode looks at the three ways in which a node can show its groups.
func TestVersionsOfANode(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  Versions
	}{
		"version 2": {map[string]string{"cgroup.controllers": "cpuset cpu memory\n"}, Versions{"cpuset": 2, "cpu": 2, "memory": 2, "devices": 2, "freezer": 2}},
		"version 1": {map[string]string{"memory/cgroup.procs": "", "memory/memory.memsw.limit_in_bytes": "", "freezer/cgroup.procs": ""}, Versions{"memory": 1, "swap": 1, "freezer": 1}},
		"both":      {map[string]string{"unified/cgroup.controllers": "memory", "cpu/cgroup.procs": "", "devices/cgroup.procs": ""}, Versions{"memory": 2, "cpu": 1, "devices": 1, "freezer": 2}},
	} {
		root := t.TempDir()
		for file, text := range c.files {
			file = filepath.Join(root, file)
			if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got := Node(root).Versions()
		for controller, version := range c.want {
			if got[controller] != version {
				t.Errorf("%s: %s is of version %d, want %d", name, controller, got[controller], version)
			}
		}
		if len(got) != len(c.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestCrowdedCPUsAreLeft(t *testing.T) {
	cpus := []int{0, 1, 2}
	if got := Balance(cpus, map[uint32][]int{100: {0}, 101: {0}, 102: {0, 1}}, map[uint32]bool{100: true}); !maps.Equal(got, map[uint32]string{101: "2"}) {
		t.Errorf("crowded: %v", got)
	}
	if got := Balance(cpus, map[uint32][]int{100: {0}, 101: {0, 1}, 102: {2}}, nil); len(got) > 0 {
		t.Errorf("balanced: %v", got)
	}
}
