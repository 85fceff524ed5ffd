package checks

import (
	"context"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/alerts/problem"
	"etcpve/cfs/format/hostcheck"
	"etcpve/cfs/format/nodecert"
	"etcpve/cfs/format/pveproxy"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
)

func (o Options) hostFiles(context.Context, *Snapshot) ([]problem.Finding, error) {
	blocking, ineffective, err := hostcheck.Check(o.Root, view.Of(o.Tree), o.Node)
	return append(o.findingsByFile(problem.APIBlocked, blocking), o.findingsByFile(problem.SettingIgnored, ineffective)...), err
}

func (o Options) certificateKeys(context.Context, *Snapshot) ([]problem.Finding, error) {
	unusable, err := nodecert.Check(view.Of(o.Tree), o.Node, pveproxy.Read(filepath.Join(o.Root, pveproxy.File)))
	return o.findingsByFile(problem.CertificateUnusable, unusable), err
}

// findingsByFile makes one finding of all errors about a file.
func (o Options) findingsByFile(condition string, errs []text.Error) (all []problem.Finding) {
	texts := map[string][]string{}
	for _, e := range errs {
		name := path.Base(e.File)
		texts[name] = append(texts[name], e.Error())
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		all = append(all, found(problem.Problem{Condition: condition, Node: o.Node, Object: name}, "On node "+o.Node+", "+strings.Join(texts[name], "; ")))
	}
	return all
}
