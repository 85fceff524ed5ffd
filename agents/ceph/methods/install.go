package methods

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/packages"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/proxy"
	"etcpve/agents/kit/task"
)

const installTask = "cephinstall"

func (d domain) installRows() []method.Method {
	return []method.Method{{At: "POST /etcpve/nodes/{node}/ceph/install", Text: "Install Ceph from the node's package sources.", OnNode: true, For: method.Root,
		Do: func(ctx context.Context, c *method.Call) (any, error) {
			return d.startTask(ctx, c, installTask, "", nil)
		}}}
}

// Install installs the packages of Ceph that the node lacks, and returns the version that it has then.
// Release may be "" for any.
func Install(ctx context.Context, o Options, release string, output io.Writer) (version string, err error) {
	env, err := proxy.Environment(o.Tree)
	if err != nil {
		return "", err
	}
	missing := slices.Compact(slices.Sorted(maps.Values(daemon.MissingPrograms())))
	if err := (packages.Installer{Run: o.Machine.Runner, Env: env, Output: output}).Install(ctx, release, missing); err != nil {
		return "", err
	}
	return o.Machine.Version(ctx, "mon")
}

func (d domain) install(ctx context.Context, _ task.Request, log *task.Log) error {
	log.Printf("installing the packages; the output of apt follows when it has ended")
	var output strings.Builder
	version, err := Install(ctx, d.Options, "", &output)
	for line := range strings.Lines(output.String()) {
		log.Printf("%s", strings.TrimSpace(line))
	}
	if err == nil {
		log.Printf("installed %s", version)
	}
	return err
}
