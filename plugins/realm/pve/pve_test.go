package pve

import (
	"os"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

var _ access.Realm = Realm{}

// hashes were made by crypt(3) of Debian 12.
var hashes = map[string]string{
	"$y$j9T$abcdefghijklmnop$InCAqO9vuCcU1nqbB8/L8NjJqwrj0FePxekVTP63rTB":                                "secret wörd",
	"$5$saltsalt$0IyaXrmV7.sGNS6tirgqHLqX/G.FBvgkYA.lpPdS5sA":                                            "secret",
	"$6$saltsalt$TVLlQcbpFVof5W3Yz4DTP6gRstiNuHwwTt6GLc1E5n0U0aDehy0S5knV8wiOQSpT0Y77vwPZN.Pq.H91p5hVO1": "secret",
}

func TestHashesOfTheSystemAreUnderstood(t *testing.T) {
	r := Realm{Tree: pvefs.At(t.TempDir())}
	if err := os.Mkdir(r.Tree.Path("priv"), 0o700); err != nil {
		t.Fatal(err)
	}
	for hash, password := range hashes {
		if err := os.WriteFile(r.Tree.Path(user.ShadowFile), []byte("ann:"+hash+":\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := r.Authenticate(t.Context(), "ann", password); err != nil {
			t.Errorf("%s: %v", hash, err)
		}
		for _, wrong := range []string{"", "Secret", password + " "} {
			if err := r.Authenticate(t.Context(), "ann", wrong); err == nil {
				t.Errorf("%s: '%s' is right", hash, wrong)
			}
		}
	}
	if err := os.WriteFile(r.Tree.Path(user.ShadowFile), []byte("ann:*:\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := r.Authenticate(t.Context(), "ann", "*"); err == nil || !strings.Contains(err.Error(), "'ann'") {
		t.Errorf("what is no hash: %v", err)
	}
}

func TestPasswordsComeAndGo(t *testing.T) {
	r := Realm{Tree: pvefs.At(t.TempDir())}
	if err := os.Mkdir(r.Tree.Path("priv"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := r.Authenticate(t.Context(), "ann", "x"); err != errInvalid {
		t.Error(err)
	}
	for _, password := range []string{"first", "wörter: zwei"} {
		if err := r.SetPassword(t.Context(), "ann", password); err != nil {
			t.Fatal(err)
		}
		if err := r.Authenticate(t.Context(), "ann", password); err != nil {
			t.Error(err)
		}
	}
	if err := r.Authenticate(t.Context(), "ann", "first"); err != errInvalid {
		t.Errorf("the first password: %v", err)
	}
	if err := r.Forget(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	if err := r.Authenticate(t.Context(), "ann", "wörter: zwei"); err != errInvalid {
		t.Errorf("a forgotten password: %v", err)
	}
}

// TestLongPasswordsAreNotHashed: these would keep a processor busy for minutes.
func TestLongPasswordsAreNotHashed(t *testing.T) {
	r := Realm{Tree: pvefs.At(t.TempDir())}
	if err := r.SetPassword(t.Context(), "ann", strings.Repeat("x", maxPassword+1)); err == nil {
		t.Error("it was set")
	}
	if err := os.Mkdir(r.Tree.Path("priv"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(r.Tree.Path(user.ShadowFile), []byte("ann:*:\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := r.Authenticate(t.Context(), "ann", strings.Repeat("x", maxPassword+1)); err != errInvalid {
		t.Error(err)
	}
}
