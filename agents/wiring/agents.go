package wiring

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"log/syslog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/access"
	accessmethods "etcpve/agents/access/methods"
	"etcpve/agents/alerts"
	cephmethods "etcpve/agents/ceph/methods"
	clustermethods "etcpve/agents/cluster/methods"
	"etcpve/agents/files"
	firewallrules "etcpve/agents/firewall"
	firewallmethods "etcpve/agents/firewall/methods"
	firewall "etcpve/agents/firewall/node"
	"etcpve/agents/guest/kinds"
	"etcpve/agents/guest/ledger"
	guestmethods "etcpve/agents/guest/methods"
	"etcpve/agents/guest/placement"
	"etcpve/agents/guest/privilege"
	hafiles "etcpve/agents/ha/files"
	hamethods "etcpve/agents/ha/methods"
	ha "etcpve/agents/ha/node"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/agents/lxc/inuse"
	"etcpve/agents/maintenance"
	"etcpve/agents/maintenance/recovery"
	"etcpve/agents/node/acme"
	"etcpve/agents/qemu/live/record"
	qemumethods "etcpve/agents/qemu/methods"
	"etcpve/agents/replication"
	"etcpve/agents/replication/drives"
	replicationmethods "etcpve/agents/replication/methods"
	"etcpve/agents/replication/remote"
	"etcpve/agents/rest"
	"etcpve/agents/rest/accesslog"
	"etcpve/agents/rest/console"
	"etcpve/agents/statistics"
	"etcpve/agents/statistics/roundrobin"
	"etcpve/agents/storage"
	storagemethods "etcpve/agents/storage/methods"
	sanmethods "etcpve/agents/storage/san/methods"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins"
)

// An env is where agents and tools work.
type env struct {
	Tree pvefs.Tree // the cluster file system
	Node string     // the local node
	Run  string     // for what lasts until the node is booted; "" for the usual places

	sealed   bool // its guests reach nothing
	dryRun   bool
	planOnly bool // agents answer plans, and apply nothing
	guests   string
	level    slog.Level
	noKVM    bool
	dog      string // the watchdog of HA; "" for the usual one
	speed    int    // of HA's clocks
	umask    int    // of whoever has started the program

	lifetime context.Context // of the agent that is being made; nil elsewhere

	program      string // this executable, if it can start its own processes; "" inside a test
	isSupervised bool   // it was started as one process of several
	taskMemory   int    // MiB that a long task may use; 0 for the default
}

// placeOf takes the place from the environment.
func placeOf(getenv func(string) string) env {
	p := env{Tree: pvefs.At(cmp.Or(getenv("PVE_DIR"), "/etc/pve")), Node: getenv("PVE_NODE"), Run: getenv("PVE_RUN"), guests: "keep"}
	p.speed, _ = strconv.Atoi(getenv(layout.TestSpeed)) // 0 without it, as always outside of tests
	if p.Node == "" {
		name, _ := os.Hostname() // without one, the agents say that the node is missing
		p.Node, _, _ = strings.Cut(name, ".")
	}
	return p
}

// ownRun is the run directory of what Proxmox VE has no place for.
func (p env) ownRun() string { return cmp.Or(p.Run, "/run/etcpve") }

// guestRun is the run directory of VMs.
func (p env) guestRun() string {
	if p.Run == "" {
		return "/run/qemu-server"
	}
	return filepath.Join(p.Run, "qemu-server")
}

// firewallRun is the run directory of the firewall.
func (p env) firewallRun() string {
	if p.Run == "" {
		return firewall.DefaultRun
	}
	return filepath.Join(p.Run, "pve-firewall")
}

// haRun is the run directory of high availability.
func (p env) haRun() string {
	if p.Run == "" {
		return "" // its own default
	}
	return filepath.Join(p.Run, "pve-ha")
}

// guestLocks is the directory of the node's own guest locks.
func (p env) guestLocks() string {
	if p.Run == "" {
		return "/var/lock/qemu-server"
	}
	return filepath.Join(p.Run, "lock")
}

// roundRobin is where statistics are kept.
func (p env) roundRobin() (f roundrobin.Files) {
	if p.Run != "" {
		f.Dir = filepath.Join(p.Run, "rrd")
	}
	return f
}

// recentSamples is where the last rounds of samples are kept.
func (p env) recentSamples() sample.Recent {
	return sample.Recent(filepath.Join(p.ownRun(), "samples"))
}

// catalog is what the node knows of its storages.
func (p env) catalog() storage.Catalog {
	c := storage.Catalog{Tree: p.Tree, Node: p.Node, Run: host.System{}, Plugins: plugins.Storage(host.System{}, p.Tree), HasMounted: inuse.ByContainer}
	c.Homes = filepath.Join(cmp.Or(p.Run, "/var/lib/pve-manager"), "storage-mounts")
	c.Pulls = filepath.Join(cmp.Or(p.Run, "/var/lib/pve-manager"), "pulls")
	if p.Run != "" {
		c.Locks = filepath.Join(p.Run, "storage")
	}
	return c
}

// An agent is what a process starts and stops.
type agent interface {
	Run(ctx context.Context) error
}

// A leaver is an agent that has to end in order, while all others still run.
type leaver interface {
	Leave(ctx context.Context) error
}

// A newAgent makes an agent for a place.
type newAgent func(env, *slog.Logger) (agent, error)

// others are the agents that run no guests.
var others = map[string]newAgent{
	"access": func(p env, log *slog.Logger) (agent, error) {
		return access.NewAgent(access.Options{Tree: p.Tree, Node: p.Node, Realms: plugins.Realms(host.System{}, p.Tree), Log: log}), nil
	},
	"alerts":  newAlerts,
	"backups": newBackupLister,
	"ceph":    newCeph,
	"certificate": func(p env, log *slog.Logger) (agent, error) {
		return acme.NewAgent(p.authorities(access.NewAuthenticator(p.Tree), log), log), nil
	},
	"datastores":         newDatastores,
	"firewall":           newFirewallAgent,
	"gitops":             newGitOps,
	"ha":                 func(p env, log *slog.Logger) (agent, error) { return ha.New(p.highAvailability(log)), nil },
	"host":               newHost,
	"jobs":               newJobs,
	"maintenance":        newMaintenance,
	"multipath":          newMultipath,
	"network":            newNetwork,
	"proxy":              newProxy,
	"remote-replication": func(p env, log *slog.Logger) (agent, error) { return remote.NewAgent(p.remoteReplication(log)), nil },
	"replication": func(p env, log *slog.Logger) (agent, error) {
		return replication.NewAgent(p.replication(log), log), nil
	},
	"quota": func(p env, log *slog.Logger) (agent, error) {
		return &ledger.Agent{Tree: p.Tree, Node: p.Node, Catalog: p.catalog(), Log: log}, nil
	},
	"rest":        func(p env, log *slog.Logger) (agent, error) { return p.newREST(log), nil },
	"sdn":         newSDN,
	"sdn-cluster": newSDNCluster,
	"spice": func(p env, log *slog.Logger) (agent, error) {
		return console.Proxy{Options: p.consoles(access.NewAuthenticator(p.Tree), log), Socket: p.relaySocket(spiceSocket), SettingsFile: p.proxySettings()}, nil
	},
	"storage": func(p env, log *slog.Logger) (agent, error) { return storageAgent{p.newStorage(log)}, nil },
	"statistics": func(p env, log *slog.Logger) (agent, error) {
		return statistics.New(statistics.Options{Tree: p.Tree, Node: p.Node, Storages: p.catalog(), Files: p.roundRobin(), Recent: p.recentSamples(), Log: log}), nil
	},
	"ceph-health":  newCephHealth,
	"task":         newTasks,
	"transactions": newTransactionPlans,
	"trash":        newTrash,
	"users": func(p env, log *slog.Logger) (agent, error) {
		return p.newUsers(files.Registered(host.System{}), log), nil
	},
	"watchdog": func(p env, log *slog.Logger) (agent, error) { return ha.NewWatchdog(p.highAvailability(log)), nil },
	"wishes": func(p env, log *slog.Logger) (agent, error) {
		return &kinds.Allocator{Tree: p.Tree, Node: p.Node, Kinds: p.kinds(log).Names(), Locks: p.guestLocks(), Catalog: p.catalog(), Log: log}, nil
	},
}

func (p env) highAvailability(log *slog.Logger) ha.Options {
	return ha.Options{Tree: p.Tree, Node: p.Node, RunDir: p.haRun(), Guests: p.kinds(log).Runners(), Device: p.dog, Boot: p.boot("", log),
		AwaitStorage: p.awaitCeph(log), Speed: p.speed, Log: log, Notify: p.notify().Tell}
}

func (p env) admission() ha.Admission { return ha.Admission{Tree: p.Tree, RunDir: p.haRun()} }

func (p env) newFirewall(log *slog.Logger) *firewall.Agent {
	return firewall.New(firewall.Options{Tree: p.Tree, Node: p.Node, Run: p.firewallRun(), Running: record.Dir(p.guestRun()).Settings, Log: log})
}

func (p env) newStorage(log *slog.Logger) *storage.Agent {
	return storage.NewAgent(storage.Options{Catalog: p.catalog(), Log: log, Record: filepath.Join(p.ownRun(), p.Node+".storages")})
}

// agents are all there are: one of each kind of guest, and the others.
func agents() map[string]newAgent {
	all := maps.Clone(others)
	for name, at := range kindsOf {
		all[string(name)] = func(p env, log *slog.Logger) (agent, error) { return at(p, log).Agent() }
	}
	return all
}

// accessMethods are those about people and what they may do.
func (p env) accessMethods(log *slog.Logger) []method.Method {
	return accessmethods.Table(p.accounts(log))
}

// accounts say where people are known.
func (p env) accounts(log *slog.Logger) accessmethods.Options {
	o := accessmethods.Options{Tree: p.Tree, Node: p.Node, Who: access.NewAuthenticator(p.Tree), Realms: plugins.Realms(host.System{}, p.Tree), Log: log}
	o.HasBridge = func(name string) (bool, error) { return placement.HasBridge(p.Tree, name) }
	if p.Run != "" {
		o.Failures = filepath.Join(p.Run, "tfa")
		return o
	}
	o.Alarm = func(text string) {
		// Under the name by which programs that block addresses know it from Proxmox VE.
		w, err := syslog.New(syslog.LOG_DAEMON|syslog.LOG_ERR, "pvedaemon")
		if err != nil { // which has no log, and the agent's own has it too
			return
		}
		defer w.Close()
		_ = w.Err(text)
	}
	return o
}

// Methods returns the table of the API for programs that describe it. Its methods belong to no node, and must not be called.
func Methods() []method.Method {
	var p env
	return p.methods(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler))
}

// methods are those of all domains.
func (p env) methods(who *access.Authenticator, log *slog.Logger) []method.Method {
	all := slices.Concat(
		clustermethods.Table(p.clusterMethods(who)),
		p.aboutNodes(who, log),
		p.sdnOnNode().Table(),
		hamethods.Table(p.Tree, p.Node),
		p.creationMethods(),
		firewallmethods.Table(firewallmethods.Options{Tree: p.Tree, Node: p.Node, Log: firewall.LogFile(p.firewallRun())}),
		firewallmethods.Simulation(func() (firewallrules.Input, *firewallrules.Ruleset, error) {
			c, err := p.newFirewall(log).Compile()
			return c.Input, c.Rules, err
		}),
		storagemethods.Table(p.catalog(), p.backupFiles()),
		sanmethods.Table(p.san()),
		qemumethods.Imports(p.catalog()),
		p.accessMethods(log),
		accesslog.Table(p.accessLog(), Methods),
		p.aboutGuests(log),
		p.backupMethods(),
		replicationmethods.Table(p.remoteReplication(log)),
		p.remoteReplication(log).Methods(),
		p.trashMethods(),
		p.verifyMethods(who, log),
		cephmethods.Table(p.cephMethods(who, log)),
		p.sdnClusterMethods(),
		p.aboutFiles(who, log),
		alerts.Table(p.Tree),
		p.reportMethods(who),
		p.gitOps().Methods(),
		maintenance.Table(p.maintenance(who, log)),
	)
	return slices.Concat(all, recovery.Table(recovery.Options{Tree: p.Tree, Node: p.Node, Catalog: p.catalog(), Methods: all, Lacking: drives.Lacking}))
}

// clusterMethods are where methods about the cluster find what they need.
func (p env) clusterMethods(who *access.Authenticator) clustermethods.Options {
	return clustermethods.Options{Tree: p.Tree, Node: p.Node, Who: who, Run: host.System{}, Logs: p.taskLogs(), Recent: p.recentSamples(),
		Secrets: filepath.Join(p.ownRun(), "secrets"), Networks: p.sdnOnNode().Resources, Ceph: p.cephMonitoring().Resources}
}

// aboutGuests are the methods of all kinds of guest.
func (p env) aboutGuests(log *slog.Logger) (all []method.Method) {
	table := p.kinds(log)
	for _, kind := range table.Names() {
		all = append(all, table[kind].Methods()...)
	}
	return all
}

// guestMethods are where methods about guests find what they need.
func (p env) guestMethods(log *slog.Logger) guestmethods.Domain {
	samples := p.roundRobin()
	return guestmethods.Domain{Tree: p.Tree, Node: p.Node, Storages: p.catalog(), Logs: p.taskLogs(), Log: log, Care: hamethods.Care(p.Tree),
		History: samples.History, WhyNotLive: hafiles.WhyNoLiveMigration}
}

// newREST makes the server of the API.
func (p env) newREST(log *slog.Logger) *rest.Agent {
	who := access.NewAuthenticator(p.Tree)
	return rest.New(rest.Options{Tree: p.Tree, Node: p.Node, Who: who, Log: log, Socket: p.relaySocket(apiSocket), SettingsFile: p.proxySettings(),
		AccessLog: p.accessLog(), LastUse: access.NewUseRecorder(who, log),
		Metrics: p.metricSources(), PrivilegesOfKey: privilege.OfKey, Methods: p.notingClients(p.methods(who, log), log)})
}

func newFlags(p *env) *flag.FlagSet {
	flags := flag.NewFlagSet("pveagent", flag.ContinueOnError)
	flags.Usage = func() { fmt.Fprint(os.Stderr, usage()) }
	flags.TextVar(&p.Tree, "pve", p.Tree, "mount point of the cluster file system")
	flags.StringVar(&p.Node, "node", p.Node, "name of the local node")
	flags.StringVar(&p.Run, "run", p.Run, "directory for sockets, pid files and runtime records")
	flags.BoolVar(&p.dryRun, "dry-run", p.dryRun, "print the planned actions and exit (dry run)")
	flags.BoolVar(&p.planOnly, "plan-only", p.planOnly, "serve the API and plans, but apply no file and start no guest")
	flags.StringVar(&p.guests, "guests", p.guests, "what happens to the guests when the agents exit: keep them running, or stop them")
	flags.TextVar(&p.level, "log-level", p.level, "log level: debug, info, warn or error")
	flags.StringVar(&p.dog, "watchdog", p.dog, "watchdog device that resets the node when high availability stops responding (default: a hardware watchdog, else softdog)")
	flags.BoolVar(&p.noKVM, "no-kvm", p.noKVM, "run all guests without KVM")
	flags.IntVar(&p.taskMemory, "task-memory", p.taskMemory, "memory limit of each backup, restore, clone or migration in MiB (default: a quarter of the node's memory, at least 2048)")
	return flags
}

func usage() string {
	var b strings.Builder
	fmt.Fprintf(&b, "usage: pveagent [FLAGS] all|AGENT[,AGENT] [FLAGS]\n       pveagent [FLAGS] process PROCESS [FLAGS]\n       pveagent [FLAGS] TOOL ARGUMENTS...\n       pveagent completion TOOL [bash|fish|zsh]\n       pveagent guests start|stop\n"+
		"       pveagent ha-switch start|stop lrm|crm\n       pveagent network-boot\n\n"+
		"agents: %s\ntools:  %s pve-ha-simulator\n\n",
		strings.Join(slices.Sorted(maps.Keys(agents())), " "), strings.Join(slices.Sorted(maps.Keys(tools)), " "))
	var p env
	flags := newFlags(&p)
	flags.SetOutput(&b)
	flags.PrintDefaults()
	return b.String()
}

// chosen returns the agents that are meant by a name on the command line.
func chosen(name string) []string {
	if name == "all" {
		return slices.Sorted(maps.Keys(agents()))
	}
	return strings.Split(name, ",")
}

func makeAgents(p env, names []string, log *slog.Logger) (map[string]agent, error) {
	made := map[string]agent{}
	for _, name := range names {
		a, err := agents()[name](p, log)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		made[name] = a
	}
	return made, nil
}

// logger returns the log of the agents.
func (p env) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: p.level, ReplaceAttr: shortTime}))
}

// shortTime keeps the time of day: whoever collects the log knows the date.
func shortTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.String("time", a.Value.Time().Format("15:04:05.000"))
	}
	return a
}
