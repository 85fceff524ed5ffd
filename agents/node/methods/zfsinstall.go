package methods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/proxy"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/zfsmodule"
	"etcpve/cfs/format/lazyregexp"
)

const zfsInstallTask = "zfsinstall"

func (d domain) zfsInstallation() []method.Method {
	return []method.Method{{At: "POST /etcpve/nodes/{node}/zfs", Tool: "pvenode zfs install", OnNode: true, For: method.Root,
		Text: "Install ZFS from Debian's contrib, build its module and limit its cache. This also builds a module that a new kernel lacks.",
		Do: func(ctx context.Context, c *method.Call) (any, error) {
			return d.hand(ctx, c, task.Request{Type: zfsInstallTask})
		}}}
}

func (d domain) zfsModule() zfsmodule.Node {
	return zfsmodule.Node{Root: d.root(), Run: func(ctx context.Context, c host.Command) ([]byte, error) { return d.Run.Run(ctx, c) }}
}

// debianKernel matches the release of one of Debian's kernels. The group is its flavour.
var debianKernel = lazyregexp.New(`^\d[^ ]*?-((?:cloud-|rt-)?(?:amd64|arm64))$`)

// installZFS can be repeated: each step leaves alone what is already right.
func (d domain) installZFS(ctx context.Context, _ task.Request, log *task.Log) error {
	release, err := os.ReadFile(filepath.Join(d.root(), "proc/sys/kernel/osrelease"))
	if err != nil {
		return err
	}
	module, running := d.zfsModule(), strings.TrimSpace(string(release))
	flavour := debianKernel.FindStringSubmatch(running)
	if flavour == nil {
		return fmt.Errorf("the running kernel %s is not one of Debian's; install ZFS as its vendor describes", running)
	}
	log.Printf("ZFS is under the CDDL, which Debian considers incompatible with the kernel's GPL. So its module is compiled on this node, and must not be distributed.")
	if err := d.enableContrib(log); err != nil {
		return err
	}
	// The last kernel is the one that boots next.
	kernels := slices.Compact(slices.DeleteFunc([]string{running, module.NextKernel()}, func(k string) bool { return k == "" }))
	if err := d.installZFSPackages(ctx, flavour[1], kernels, log); err != nil {
		return err
	}
	if err := d.limitZFSCache(log); err != nil {
		return err
	}
	for _, kernel := range kernels {
		if err := d.told(ctx, log, host.Command{Argv: []string{"dkms", "autoinstall", "-k", kernel}, Foreign: true}); err != nil {
			return err
		}
		if fault, err := module.Fault(ctx, kernel); err != nil {
			return err
		} else if fault != "" {
			return errors.New(fault)
		}
	}
	return d.told(ctx, log, host.Command{Argv: []string{"modprobe", "zfs"}})
}

func (d domain) installZFSPackages(ctx context.Context, flavour string, kernels []string, log *task.Log) error {
	env, err := proxy.Environment(d.Tree)
	if err != nil {
		return err
	}
	// The package of the flavour brings the headers of future kernels.
	headers := []string{"linux-headers-" + flavour}
	for _, kernel := range kernels {
		headers = append(headers, "linux-headers-"+kernel)
	}
	// Debian's package has cron jobs that scrub all pools, and trim those on NVMe disks, once a month.
	names := []string{"zfs-dkms", "zfsutils-linux", "zfs-zed", "cron"}
	if d.zfsModule().HasSecureBoot() {
		names = append(names, "mokutil")
	}
	argv := []string{"apt-get", "install", "--yes", "--no-remove", "--no-install-recommends", "-o", "DPkg::Lock::Timeout=600", "-o", "Dpkg::Options::=--force-confold"}
	if config := filepath.Join(d.root(), offlineZFSConfig); d.canInstallWith(ctx, config, slices.Concat(argv, headers, names)) {
		log.Printf("using the packages from the ISO in %s", filepath.Dir(config))
		argv = append(argv, "-c", config)
	} else if _, err := d.refreshIndex(ctx, env, false); err != nil {
		return err
	}
	install := func(names []string) error {
		log.Printf("installing %s", strings.Join(names, " "))
		// Killing apt would leave packages half configured.
		err := d.told(context.WithoutCancel(ctx), log, host.Command{Argv: slices.Concat(argv, names), Env: append(env, "DEBIAN_FRONTEND=noninteractive"), Foreign: true})
		return errors.Join(err, ctx.Err())
	}
	if err := install(headers); err != nil {
		return fmt.Errorf("cannot install the kernel's headers; if Debian no longer offers them, upgrade the node and reboot it first: %w", err)
	}
	log.Printf("compiling the module takes several minutes for each kernel")
	// The module comes first, or the services of the tools would fail to start.
	if err := install(names[:1]); err != nil {
		return err
	}
	return install(names[1:])
}

// offlineZFSConfig makes apt use only the packages that the ISO has left on the node.
const offlineZFSConfig = "var/cache/etcpve/zfs-packages/apt.conf"

// canInstallWith reports whether a call of apt-get would succeed with another configuration. The packages from
// the ISO no longer fit once the node has a newer kernel or C library.
func (d domain) canInstallWith(ctx context.Context, config string, install []string) bool {
	succeeds := func(argv ...string) bool {
		_, err := d.Run.Run(ctx, host.Command{Argv: append(argv, "-c", config), Foreign: true})
		return err == nil
	}
	_, err := os.Stat(config)
	return err == nil && succeeds("apt-get", "update") && succeeds(append(install, "--simulate")...)
}

// enableContrib adds the component contrib to the node's sources of Debian, from whichever mirror they are.
func (d domain) enableContrib(log *task.Log) error {
	files, _, err := d.sourceFiles()
	if err != nil {
		return err
	}
	for _, f := range files {
		edited := f.text
		for _, s := range f.sources {
			if needsContrib(s, files, d.release()) {
				edited = withComponent(edited, s, f.paragraphs(), "contrib")
			}
		}
		if edited == f.text {
			continue
		}
		log.Printf("enabling contrib in %s", f.path)
		if err := f.replace(edited); err != nil {
			return err
		}
	}
	return nil
}

// needsContrib reports whether a source is Debian's main, and no source has contrib for its suite.
func needsContrib(s source, files []sourceFile, release string) bool {
	hasContrib := func(other source) bool {
		return other.offers("contrib") && slices.Contains(other.suites, s.suites[0])
	}
	isDebian := slices.ContainsFunc(standards(release), func(w standard) bool { return w.is(s) })
	return isDebian && s.offers("main") && !slices.ContainsFunc(files, func(f sourceFile) bool { return slices.ContainsFunc(f.sources, hasContrib) })
}
