// Package wiring puts the agents, methods and tools of a node together, and defines their flags, start
// and shutdown. The program pveagent only calls Run. The table in roles.go says which process runs which agent.
//
// Guests keep running when the agents exit, unless those are told to stop them.
package wiring

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"

	"etcpve/agents/access"
	"etcpve/agents/alerts"
	network "etcpve/agents/network/methods"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/prepare/storages"
	"etcpve/agents/qemu/prepare/tpm"
	sanmethods "etcpve/agents/storage/san/methods"
	"etcpve/agents/tools/about"
	"etcpve/agents/tools/etcpve"
	"etcpve/agents/tools/firewall"
	"etcpve/agents/tools/hamanager"
	"etcpve/agents/tools/hasimulator"
	"etcpve/agents/tools/ifreload"
	"etcpve/agents/tools/known"
	"etcpve/agents/tools/pct"
	"etcpve/agents/tools/pinning"
	"etcpve/agents/tools/pvenode"
	"etcpve/agents/tools/pvenode/selftest"
	"etcpve/agents/tools/pvesh"
	"etcpve/agents/tools/pvesm"
	"etcpve/agents/tools/pvesr"
	"etcpve/agents/tools/pveum"
	"etcpve/agents/tools/qm"
	"etcpve/agents/tools/vzdump"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/startcheck"
)

// tools are the command line tools, each made for the place it works at.
var tools = map[string]func(env) *cli.Tool{
	"etcpve": func(p env) *cli.Tool {
		who, log := access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler)
		return etcpve.New(p.Tree, slices.Concat(p.aboutFiles(who, log), alerts.Table(p.Tree), p.verifyMethods(who, log), p.reportMethods(who)))
	},
	"pve-firewall": func(p env) *cli.Tool {
		return firewall.New(firewall.Node{Tree: p.Tree, Node: p.Node, RunDir: p.firewallRun(), Running: record.Dir(p.guestRun()).Settings})
	},
	"ha-manager": func(p env) *cli.Tool { return hamanager.New(p.Tree) },
	"pvesm": func(p env) *cli.Tool {
		return pvesm.New(pvesm.Node{Catalog: p.catalog(), Backups: p.backupMethods(), SAN: sanmethods.Table(p.san()), Trash: p.trashMethods(), API: p.fileLister()})
	},
	"pct": func(p env) *cli.Tool {
		return pct.New(pct.Node{Tree: p.Tree, Node: p.Node, RunDir: p.containerRun(), Path: p.containerPath(), Output: p.containerLogs(), Locks: p.guestLocks(), TaskLogs: p.taskLogs(), Storages: p.catalog().Devices(),
			Signer: access.NewAuthenticator(p.Tree), Umask: p.umask})
	},
	"pvesh": func(p env) *cli.Tool {
		who := access.NewAuthenticator(p.Tree)
		return pvesh.New(pvesh.Node{Tree: p.Tree, Node: p.Node, Who: who, Methods: p.methods(who, slog.New(slog.DiscardHandler))})
	},
	"pvenode": func(p env) *cli.Tool {
		return pvenode.New(p.Node, p.methods(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler)), p.clusterBackups(),
			selftest.Node{Catalog: p.catalog(), Sys: "/sys", Result: p.selfTestResult()})
	},
	"pvesr": func(p env) *cli.Tool { return pvesr.New(p.remoteReplication(slog.New(slog.DiscardHandler))) },
	pinning.Name: func(p env) *cli.Tool {
		return pinning.New(p.Node, network.Table(p.network(slog.New(slog.DiscardHandler))))
	},
	"pveum":      func(p env) *cli.Tool { return pveum.New(p.Tree, p.accessMethods(slog.New(slog.DiscardHandler))) },
	"qm":         func(p env) *cli.Tool { return qm.New(p.qm()) },
	"vzdump":     func(p env) *cli.Tool { return vzdump.New(p.Node, p.backupMethods()) },
	"qmrestore":  func(p env) *cli.Tool { return qm.NewRestore(p.qm()) },
	"pveceph":    env.pveceph,
	"pveam":      env.pveam,
	"pveversion": func(p env) *cli.Tool { return about.Version(p.about()) },
	"pvereport":  func(p env) *cli.Tool { return about.Report(p.about()) },
}

func (p env) about() about.Node {
	return about.Node{Name: p.Node, Methods: p.aboutNodes(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler))}
}

func (p env) qm() qm.Node {
	return qm.Node{Tree: p.Tree, Node: p.Node, RunDir: p.guestRun(), TaskLogs: p.taskLogs(), Storages: p.catalog(), Volumes: storages.Resolver{Catalog: p.catalog()}}
}

// delayFirstCollection lets the heap grow to 16 MB, and not 4, before the garbage collector first runs.
// Most commands have ended by then.
func delayFirstCollection() {
	usual := debug.SetGCPercent(400)
	runtime.AddCleanup(new(*int), func(percent int) { debug.SetGCPercent(percent) }, usual)
}

// IsDaemon reports whether Run would start agents, and not a tool that works for the person who calls it.
func IsDaemon(name string, args []string) bool {
	if name == "pveagent" {
		flags := newFlags(&env{})
		flags.SetOutput(io.Discard)
		flags.Usage = func() {}
		if flags.Parse(args) != nil {
			return false
		}
		name = flags.Arg(0)
	}
	if tools[name] != nil {
		return false
	}
	first, _, _ := strings.Cut(name, ",")
	_, isAgent := agents()[first]
	return isAgent || name == "all" || name == processCommand
}

// Run is the program under a name, such as pveagent or qm, and returns its exit code.
// umask is that of whoever has started it.
func Run(name string, args []string, umask int) int {
	if len(args) == 2 && args[0] == tpm.RelayFlag {
		return tpm.RunRelay(args[1])
	}
	p := placeOf(os.Getenv)
	p.umask = umask
	if name == ifreload.Name {
		return runIfreload(p, args)
	}
	if cli.AsksVersion(args) {
		fmt.Println(name+",", cli.Built())
		return 0
	}
	if name == "pveagent" {
		flags := newFlags(&p)
		if err := flags.Parse(args); err != nil {
			return 2
		}
		if flags.NArg() == 0 {
			fmt.Fprint(os.Stderr, usage())
			return 2
		}
		name, args = flags.Arg(0), flags.Args()[1:]
	}
	if name == "pve-ha-simulator" { // it has a terminal instead of a place
		return hasimulator.Run(args, os.Stdin, os.Stdout, os.Stderr)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if make, ok := tools[name]; ok {
		delayFirstCollection()
		slog.SetDefault(slog.New(toolWarnings{os.Stderr}))
		tool := mounted(make(p), p)
		if tool.Known == nil {
			tool.Known = known.Cluster{Catalog: p.catalog()}.Values
		}
		return tool.Run(ctx, args, os.Stdin, os.Stdout, os.Stderr)
	}
	return runCommand(ctx, p, name, args)
}

// runCommand runs a command of pveagent that is no tool, and returns its exit code.
func runCommand(ctx context.Context, p env, name string, args []string) int {
	switch name {
	case networkBootCommand, networkGuardCommand:
		return runNetworkCommand(ctx, p, name)
	case startcheck.Command:
		return checkStarts(ctx, args)
	case "guests":
		return guests(ctx, p, args)
	case haSwitchCommand:
		return haSwitch(ctx, p, args)
	}
	if name == "completion" && len(args) > 0 && tools[args[0]] != nil {
		shell := "bash"
		if len(args) > 1 {
			shell = args[1]
		}
		if text := cli.Completions(args[0])[shell]; text != "" {
			fmt.Print(text)
			return 0
		}
	}
	p.program, _ = os.Executable() // without /proc, no process can be started, and each attempt says so
	if name == taskCommand {
		return runTask(ctx, p)
	}
	return runAgents(ctx, p, name, args)
}
