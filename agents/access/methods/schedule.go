package methods

import (
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Jobs says what the jobs of jobs.cfg are that bring users. Of all nodes that answer, the
// first does them.
func Jobs(tree pvefs.Tree, node string) jobs.Kind {
	return jobs.Kind{Shared: true, Request: func(j jobs.Job) (*task.Request, error) {
		if mine, err := reconcile.IsFirstNode(view.Of(tree), node, nil); err != nil || !mine {
			return nil, err
		}
		r := &task.Request{Type: syncTask, ID: j.Get("realm"), User: user.Root, Params: map[string]string{}}
		for _, key := range []string{"scope", "enable-new", "remove-vanished"} {
			if value := j.Get(key); value != "" {
				r.Params[key] = value
			}
		}
		return r, nil
	}}
}
