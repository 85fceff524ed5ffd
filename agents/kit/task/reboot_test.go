package task

import (
	"os"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/upid"
)

func TestATaskOfTheLastBootEndsThoughAnotherProcessLooksLikeItsAgent(t *testing.T) {
	o := newOperator(t)
	other, err := host.Proc.Find(os.Getppid())
	o.must(err)
	uptime, err := host.Proc.Uptime()
	o.must(err)
	for began, wantInterrupted := range map[time.Time]bool{time.Now(): false, time.Now().Add(-uptime - time.Minute): true} {
		id := upid.UPID{Node: "n1", PID: uint32(other.PID), PStart: other.Start, StartTime: began.Unix(), Type: "qmstart", ID: "100", User: DefaultUser}
		f := parseFile(id.String(), "type: qmstart\nid: 100\n")
		s, err := o.agent.Observe(t.Context(), f.Name, f)
		o.must(err)
		plan := o.agent.Plan(f, s)
		if isInterrupted := len(plan) == 1 && plan[0].Step == Interrupt; isInterrupted != wantInterrupted || o.agent.hasProcess(id) == wantInterrupted {
			t.Errorf("a task begun at %s: got the plan %v and a process: %t, want it interrupted: %t", began, plan, o.agent.hasProcess(id), wantInterrupted)
		}
	}
}
