package task

import (
	"strings"
	"testing"

	"etcpve/cfs/format/tasks"
)

func TestAStepTellsTheEffectsOfItsTask(t *testing.T) {
	for name := range strings.FieldsSeq(interrupting + " " + destroying) {
		if _, ok := tasks.Find(name); !ok {
			t.Errorf("%s is no type of task", name)
		}
	}
	for text, want := range map[string][2]bool{
		"type: qmstart\n": {}, "type: qmstop\n": {true, false}, "type: qmrollback\n": {true, true}, "type: vzdump\nmode: stop\n": {true, false},
		"type: qmrestore\n": {}, "type: qmrestore\nforce: 1\n": {false, true}, "type: qmconfig\ndelete: scsi1\n": {}, "type: qmconfig\ndelete: unused0\n": {false, true},
	} {
		step := Action{Step: Claim, File: parseFile("x", text)}.Describe()
		if got := [2]bool{step.Interrupts, step.Destroys}; got != want {
			t.Errorf("%q: interrupts and destroys are %v, want %v", text, got, want)
		}
	}
}
