package wiring

import (
	"log/slog"
	"reflect"
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/layout/pvefs"
)

// TestDomainsAreWired finds a function or an interface that a domain is not given. Some are
// called only on a bad day, such as Tell when a certificate is not renewed.
func TestDomainsAreWired(t *testing.T) {
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	who, log := access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler)
	for _, options := range []any{p.authorities(who, log), p.nodeMethods(who, log), p.clusterMethods(who), p.bulk(who, log), p.consoles(who, log), p.notify()} {
		for field, value := range reflect.ValueOf(options).Fields() {
			if kind := value.Kind(); field.IsExported() && (kind == reflect.Func || kind == reflect.Interface) && value.IsNil() {
				t.Errorf("%T has no %s", options, field.Name)
			}
		}
	}
}
