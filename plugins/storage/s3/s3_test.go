package s3

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore/s3"
	"etcpve/cfs/layout/pvefs"
)

func TestObjectLockOnABucketWithoutItIsInactive(t *testing.T) {
	for code, want := range map[string]error{"ObjectLockConfigurationNotFoundError": s3.ErrNoObjectLock, "NotImplemented": s3.ErrNoObjectLock, "AccessDenied": nil} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			status := http.StatusNotFound
			if r.URL.Query().Has("object-lock") && code == "NotImplemented" { // as Garage answers
				status = http.StatusNotImplemented
			}
			w.WriteHeader(status)
			if r.URL.Query().Has("object-lock") {
				fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
			}
		}))
		defer server.Close()
		tree := pvefs.At(t.TempDir())
		config := "s3: offsite\n\tendpoint " + server.URL + "\n\tbucket backups\n\taccess-key a\n\tobject-lock 30\n"
		if err := errors.Join(
			os.MkdirAll(tree.Path("priv/storage"), 0o700),
			os.WriteFile(tree.Path("priv/storage/offsite.pw"), []byte("secret"), 0o600),
			os.WriteFile(tree.Path(storage.File), []byte(config), 0o600),
		); err != nil {
			t.Fatal(err)
		}
		catalog := storage.Catalog{Tree: tree, Node: "n1", Plugins: map[string]storage.Plugin{"s3": New(tree)}}
		if _, _, err := catalog.Activate(t.Context(), "offsite"); !errors.Is(err, want) {
			t.Errorf("the server answers %s: got the error %v, want %v", code, err, want)
		}
	}
}
