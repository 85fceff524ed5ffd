package appliances

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestAnImageBecomesATemplate: its file has the name that it was given, and none is replaced.
func TestAnImageBecomesATemplate(t *testing.T) {
	blob := "{}"
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(blob)))
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/manifests/") {
			fmt.Fprintf(w, `{"config":{"digest":%q,"size":2},"layers":[]}`, digest)
			return
		}
		io.WriteString(w, blob)
	}))
	defer registry.Close()
	s, c, at := node(t, "")
	reference := strings.TrimPrefix(registry.URL, "http://") + "/demo/app:1.0"
	for name, file := range map[string]string{"": "app_1.0.tar", "my app": "my_app.tar"} {
		if err := s.pull(t.Context(), c, "local", reference, name, t.Logf); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(filepath.Dir(at), file)); err != nil {
			t.Error(err)
		}
	}
	if err := s.pull(t.Context(), c, "local", reference, "", t.Logf); err == nil || !strings.Contains(err.Error(), "refusing to override") {
		t.Errorf("once more: %v", err)
	}
}
