// Package acme orders and renews node certificates from an ACME CA (RFC 8555), such as Let's
// Encrypt.
//
// It manages ACME accounts, answers challenges and decides when renewal is due, with the files of
// Proxmox VE. The method for custom certificates installs the result.
package acme

import (
	"cmp"
	"context"
	"net/http"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/crypto/acme"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/proxy"
	"etcpve/agents/kit/task"
	"etcpve/cfs/layout/pvefs"
)

// Options say where the work is done.
type Options struct {
	Tree pvefs.Tree // the cluster file system
	Node string     // the local node
	Logs string     // of tasks
	Run  Runner

	// Use does what a verb and a path mean: certificates are installed and removed so.
	Use func(ctx context.Context, verb, path string, c *method.Call) (any, error)

	// Tell tells people that the certificate could not be renewed.
	Tell func(context.Context, notification.Event) error

	Listen string // where the standalone way answers; default ":80"
	Root   string // of the machine that has the scripts for DNS providers; default "/"
}

// A Runner runs programs, as host.System does.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// Types of tasks, as Proxmox VE calls them.
const (
	registerTask   = "acmeregister"
	updateTask     = "acmeupdate"
	refreshTask    = "acmerefresh"
	deactivateTask = "acmedeactivate"
	orderTask      = "acmenewcert"
	renewTask      = "acmerenew"
	revokeTask     = "acmerevoke"
)

// Parameters of the tasks.
const (
	keyAccount = "account"
	keyContact = "contact"
)

// A domain is the functions of the methods.
type domain struct{ Options }

// Tasks are the handlers of tasks about accounts and certificates.
func Tasks(o Options) map[string]task.Handler {
	d := domain{o}
	return map[string]task.Handler{
		registerTask: d.register, updateTask: d.update, refreshTask: d.update, deactivateTask: d.deactivate,
		orderTask: d.order, renewTask: d.order, revokeTask: d.revoke,
	}
}

// path is the place of an account, or of the plugins.
func (d domain) path(name string) string { return filepath.Join("priv/acme", name) }

func (d domain) root() string { return cmp.Or(d.Root, "/") }

// ask makes a client of an authority. Nobody reads what is not encrypted.
func (d domain) ask(directory string) *acme.Client {
	return &acme.Client{DirectoryURL: directory, HTTPClient: &http.Client{Transport: encrypted{proxy.Transport(d.Tree)}}, UserAgent: "etcpve",
		RetryBackoff: retryDelay}
}

// Limits of repeating a request that the CA has refused for now.
const (
	maxRetries    = 5
	maxRetryDelay = time.Minute
)

// retryDelay returns the pause before the nth repetition of a request, or 0 to fail with the CA's answer.
// The library's default never gives up, and sleeps through a rate limit of days.
func retryDelay(n int, _ *http.Request, answer *http.Response) time.Duration {
	delay, asked := time.Second<<(n-1), answer.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(asked, 10, 32); err == nil {
		delay = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(asked); err == nil {
		delay = time.Until(at)
	}
	if n > maxRetries || delay > maxRetryDelay {
		return 0
	}
	return max(delay, time.Second)
}

// An encrypted transport refuses plain HTTP, wherever an authority leads.
type encrypted struct{ http.RoundTripper }

func (e encrypted) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, &method.Refusal{Status: http.StatusBadRequest, Text: r.URL.Redacted() + ": expected https"}
	}
	return e.RoundTripper.RoundTrip(r)
}
