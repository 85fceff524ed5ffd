package format_test

import "testing"

func TestANewRemoteJobMustStateUnreachable(t *testing.T) {
	const path, job, other = "remote-replication.cfg", "guest: 100\n\tremote dr\n", "\nguest: 101\n\tremote dr\n"
	expectSave(t, path, "", job, ":1:1: unreachable: job 100 must say")
	expectSave(t, path, "", job+"\tunreachable start\n", "")
	expectSave(t, path, job, job+"\tschedule hourly\n", "")
	expectSave(t, path, job, job+other, "job 101 must say")
	expectSave(t, path, job, job+other+"\tunreachable wait\n", "")
	expectSave(t, path, job+"\tunreachable wait\n", job, "job 100 must say")
}
