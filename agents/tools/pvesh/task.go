package pvesh

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/upid"
)

// arrival is how long the file of a task may take to get here after another node has named it.
const arrival = 5 * time.Second

// await waits for the task that an answer names, prints its log and fails with it: the next
// line of a script relies on its work. Tasks that form a cluster may replace the tree in which
// they would be followed.
func (p Node) await(ctx context.Context, c *cli.Call, m *method.Method, answer any) error {
	text, _ := answer.(string)
	id, err := upid.Parse(text)
	if err != nil || strings.HasPrefix(m.At, http.MethodGet) || strings.HasPrefix(m.Path(), "/cluster/config") {
		return nil
	}
	status, err := task.Await(ctx, p.Tree, id)
	for end := time.Now().Add(arrival); err != nil && ctx.Err() == nil && time.Now().Before(end); {
		time.Sleep(arrival / 100)
		status, err = task.Await(ctx, p.Tree, id)
	}
	if err != nil {
		return err
	}
	lines, _ := task.ShownLog(p.Tree, id)
	for _, line := range lines {
		if !strings.HasPrefix(line, "TASK ") {
			fmt.Fprintln(c.Err, line)
		}
	}
	if !(task.File{Status: status}).Fine() {
		return errors.New(status)
	}
	return nil
}
