package gitops

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/gitops/gitcall"
	"etcpve/agents/kit/proxy"
	"etcpve/cfs/format"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/schema"
	keyvalues "etcpve/cfs/format/settings"
	"etcpve/cfs/layout/pvefs"
)

// settings are the content of gitops.cfg.
type settings struct {
	gitcall.Repository
	planOnly        bool
	localChanges    string // keep, overwrite or push
	refuseForcePush bool
	interval        time.Duration
	nodes           []string // that may follow the repository; none for all
}

const defaultInterval = 30 * time.Second

// parseSettings also refuses unknown keys: a misspelled signed-only or mode must not let commits in.
func (a *Agent) parseSettings(content []byte) (s settings, err error) {
	file := keyvalues.Parse(string(content))
	get := func(key string) string { value, _ := file.Get(key); return value }
	s = settings{
		Repository: gitcall.Repository{
			URL: get("url"), Branch: cmp.Or(get("branch"), "main"), Path: strings.TrimPrefix(strings.TrimSuffix(get("path"), "/"), "./"), Username: get("username"),
			SignedOnly: schema.IsTrue(get("signed-only"), false), Secrets: a.Tree.Path(privateDir), Cache: a.Cache, Program: a.Program,
		},
		planOnly: get("mode") == "plan", localChanges: get("local-changes"), interval: defaultInterval, nodes: schema.SplitList(get("nodes")),
	}
	s.refuseForcePush = get("force-push") == "refuse" || s.SignedOnly && get("force-push") == ""
	if seconds, _ := strconv.Atoi(get("interval")); seconds > 0 {
		s.interval = time.Duration(seconds) * time.Second
	}
	if problems := slices.Concat(format.Check(definitions.GitOpsFile, content)); len(problems) > 0 {
		return s, &refs.RefusedError{Problems: problems}
	}
	switch {
	case s.URL == "":
		err = errors.New(definitions.GitOpsFile + ": the required key 'url' is missing")
	case s.localChanges == "push" && s.IsTag():
		err = errors.New(definitions.GitOpsFile + ": local changes cannot be pushed to a tag")
	case strings.HasPrefix(s.URL, "https://"):
		s.Proxy, err = proxyFor(a.Tree, s.URL)
	}
	return s, err
}

// proxyFor returns the URL of the HTTP proxy for a server, or "".
func proxyFor(tree pvefs.Tree, server string) (string, error) {
	request, err := http.NewRequest(http.MethodGet, server, nil)
	if err != nil {
		return "", err
	}
	at, err := proxy.Transport(tree).Proxy(request)
	if at == nil {
		return "", err
	}
	return at.String(), err
}

// origin identifies the branch.
func (s settings) origin() string { return fmt.Sprintf("%s %s", s.URL, s.Branch) }

func (s settings) isLocal() bool {
	return strings.HasPrefix(s.URL, "file://") || strings.HasPrefix(s.URL, "/")
}

func (s settings) usesSSH() bool { return !strings.HasPrefix(s.URL, "https://") && !s.isLocal() }
