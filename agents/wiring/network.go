package wiring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/network/hostnet"
	network "etcpve/agents/network/methods"
	"etcpve/agents/node/hostconfig"
	"etcpve/agents/tools/ifreload"
)

// The commands that work on the node's network without the agents.
const (
	networkBootCommand  = "network-boot"
	networkGuardCommand = "network-guard"
)

// machineRoot has the files of the machine that the agents network and host write. Agents with a tree
// and a run directory of their own are a trial beside the real ones, and must not replace those files.
func (p env) machineRoot() string {
	if p.Run != "" && p.Tree.Dir() != "/etc/pve" {
		return p.Run
	}
	return "/"
}

// hostState keeps the node's last confirmed network and host settings across reboots.
func (p env) hostState() string {
	if p.Run == "" {
		return "/var/lib/pve-network"
	}
	return filepath.Join(p.Run, "pve-network")
}

func (p env) hostNetwork(log *slog.Logger) hostnet.Node {
	n := hostnet.Node{Tree: p.Tree, Name: p.Node, Root: p.machineRoot(), StateDir: p.hostState(), RunDir: p.ownRun(), LinksDir: p.linksDir(), Log: log}
	if program, err := os.Executable(); err == nil {
		n.Guard = []string{program, "--pve", p.Tree.Dir(), "--node", p.Node, "--run", p.Run, networkGuardCommand}
	}
	return n
}

func newNetwork(p env, log *slog.Logger) (agent, error) {
	return hostnet.NewAgent(p.hostNetwork(log)), nil
}

func newHost(p env, log *slog.Logger) (agent, error) {
	return hostconfig.NewAgent(hostconfig.Files{Tree: p.Tree, Node: p.Node, Etc: filepath.Join(p.machineRoot(), "etc"), StateDir: p.hostState()}, log), nil
}

// network is where the methods about the node's own network find what they need.
func (p env) network(log *slog.Logger) network.Options {
	return network.Options{Host: p.hostNetwork(log), Logs: p.taskLogs(), Run: host.System{}, VNets: p.sdnOnNode().VNets}
}

// notingClients makes the methods that can change the network remember who has called them, so that
// a change which cuts that client off is rolled back.
func (p env) notingClients(all []method.Method, log *slog.Logger) []method.Method {
	clients := p.hostNetwork(log).Clients()
	for i, m := range all {
		changesNetwork := strings.HasPrefix(m.Path(), "/etcpve/") || strings.HasPrefix(m.Path(), "/cluster/sdn") || m.Path() == "/nodes/{node}/network"
		if m.Do == nil || m.Verb() == "GET" || !changesNetwork {
			continue
		}
		all[i].Do = func(ctx context.Context, c *method.Call) (any, error) {
			if err := clients.Note(cmp.Or(c.Proxy, c.From)); err != nil {
				log.Warn("cannot remember the API client", "err", err)
			}
			return m.Do(ctx, c)
		}
	}
	return all
}

// guardNetwork waits for the end of the open trials of the node's own network and of the SDN.
func (p env) guardNetwork(ctx context.Context, log *slog.Logger) error {
	sdnEnded := make(chan error)
	go func() { sdnEnded <- p.sdnAgent(log).RunGuard(ctx) }()
	return errors.Join(p.hostNetwork(log).RunGuard(ctx), <-sdnEnded)
}

// runNetworkCommand runs one of the two commands, and returns the exit code.
func runNetworkCommand(ctx context.Context, p env, name string) int {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	run := p.hostNetwork(log).Boot
	if name == networkGuardCommand {
		run = func(ctx context.Context) error { return p.guardNetwork(ctx, log) }
	}
	if err := run(ctx); err != nil {
		fmt.Fprintf(os.Stderr, "pveagent %s: %v\n", name, err)
		return 1
	}
	return 0
}

// runIfreload returns the exit code of ifreload, unless the process becomes that of ifupdown2.
func runIfreload(p env, args []string) int {
	if original := ifreload.Original(p.machineRoot()); original != "" {
		syscall.Umask(p.umask)
		err := syscall.Exec(original, append([]string{original}, args...), os.Environ())
		fmt.Fprintf(os.Stderr, "%s: %v\n", original, err)
		return 1
	}
	// The change may cut the caller's own session, and still has to be confirmed or rolled back.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	return ifreload.Run(ctx, p.hostNetwork(slog.New(toolWarnings{os.Stderr})), args, os.Stdout, os.Stderr)
}
