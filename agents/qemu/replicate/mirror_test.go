package replicate

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"etcpve/agents/qemu/verbs/blockjob"
)

func TestAMirrorIsCancelledOnlyWhenReadyAndWithoutForce(t *testing.T) {
	var commands []string
	statuses := []string{"running", "ready", "ready", "concluded", "concluded"}
	talk := func(_ context.Context, command string, args map[string]any, result any) error {
		if command != "query-jobs" {
			commands = append(commands, fmt.Sprint(command, " ", args, ", then ", statuses))
		} else if len(statuses) > 0 {
			*result.(*[]blockjob.Progress), statuses = []blockjob.Progress{{ID: mirrorPrefix + "scsi0", Status: statuses[0]}}, statuses[1:]
		}
		return nil
	}
	err := endJobs(t.Context(), blockjob.Set{Prefix: mirrorPrefix, Talk: talk})
	want := []string{"block-job-cancel map[device:replicate-scsi0], then [ready concluded concluded]", "job-dismiss map[id:replicate-scsi0], then []"}
	if err != nil || !slices.Equal(commands, want) {
		t.Errorf("got %q, %v; want %q", commands, err, want)
	}
}
