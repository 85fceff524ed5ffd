package wiring

import (
	"log/slog"
	"path/filepath"

	"etcpve/agents/access"
	"etcpve/agents/gitops"
	"etcpve/agents/kit/host"
)

// gitOps returns the agent with what its methods need.
func (p env) gitOps() *gitops.Agent {
	program, _ := host.Own("pvegit") // if it is missing, the status says so
	cache := "/var/cache/etcpve/gitops"
	if p.Run != "" {
		cache = filepath.Join(p.Run, "gitops")
	}
	return &gitops.Agent{Tree: p.Tree, Node: p.Node, Program: program, Cache: cache}
}

func newGitOps(p env, log *slog.Logger) (agent, error) {
	a := p.gitOps()
	a.Plan, a.Notify, a.Speed, a.Log = p.clusterPlan(access.NewAuthenticator(p.Tree)), p.notify().Tell, p.speed, log
	return a, nil
}
