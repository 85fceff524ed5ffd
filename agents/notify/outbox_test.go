package notify

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"etcpve/agents/kit/notification"
	"etcpve/cfs/layout/pvefs"
)

// An outboxTest has the webhooks "good" and "flaky", which both get every event.
type outboxTest struct {
	*testing.T
	service Service

	mu       sync.Mutex // guards what follows
	isDown   bool       // flaky is
	received map[string][]string
}

func newOutboxTest(t *testing.T) *outboxTest {
	o := &outboxTest{T: t, service: Service{Tree: pvefs.At(t.TempDir()), Node: "n1", Outbox: filepath.Join(t.TempDir(), "outbox")}, received: map[string][]string{}}
	server := httptest.NewServer(o)
	t.Cleanup(server.Close)
	config := "matcher: default-matcher\n\ttarget good\n\ttarget flaky\n"
	for _, id := range []string{"good", "flaky"} {
		config += "\nwebhook: " + id + "\n\tmethod post\n\tbody e3t0aXRsZX19\n\turl " + server.URL + "/" + id + "\n" // {{title}}
	}
	if err := os.WriteFile(o.service.Tree.Path(file), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return o
}

func (o *outboxTest) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	o.mu.Lock()
	defer o.mu.Unlock()
	switch id := r.URL.Path[1:]; {
	case id == "flaky" && o.isDown:
		w.WriteHeader(http.StatusServiceUnavailable)
	case id == "flaky" && string(body) == "invalid":
		w.WriteHeader(http.StatusBadRequest)
	default:
		o.received[id] = append(o.received[id], string(body))
	}
}

// deliver is the life of one agent: it posts events, and tries once.
func (o *outboxTest) deliver(isDown bool, titles ...string) *Courier {
	o.mu.Lock()
	o.isDown = isDown
	o.mu.Unlock()
	c := NewCourier(o.service, slog.New(slog.DiscardHandler))
	for _, title := range titles {
		_ = c.Post(notification.Event{Title: title}) // what arrives is checked
	}
	_ = c.Deliver(o.Context())
	c.Wait()
	return c
}

func (o *outboxTest) expect(id string, want ...string) {
	o.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Equal(o.received[id], want) {
		o.Errorf("%s has received %q, want %q", id, o.received[id], want)
	}
}

func TestDeliveryIsRetriedInOrderAfterARestart(t *testing.T) {
	o := newOutboxTest(t)
	o.deliver(true)
	if err := o.service.Tell(t.Context(), notification.Event{Title: "one"}); err == nil {
		t.Error("Tell reports no failure")
	}
	if failures := o.deliver(true, "invalid", "two").Failures(); len(failures) != 1 || failures["flaky"] == nil {
		t.Errorf("the failures are %v, want that of flaky", failures)
	}
	o.expect("flaky")
	o.deliver(false)
	o.deliver(false)
	o.expect("flaky", "one", "two")
	o.expect("good", "one", "invalid", "two")

	if err := os.Remove(o.service.Tree.Path(file)); err != nil {
		t.Fatal(err)
	}
	c := o.deliver(false)
	if left, _ := os.ReadDir(o.service.Outbox); len(left) != 1 {
		t.Errorf("the outbox has %v, want the rejected message until the target is missed again", left)
	}
	_ = c.Deliver(t.Context())
	c.Wait()
	if left, err := os.ReadDir(o.service.Outbox); len(left) > 0 || err != nil {
		t.Errorf("the outbox has %v (%v), want nothing for a target that is gone", left, err)
	}
}

func TestAMessageIsSentThoughTheOutboxCannotBeWritten(t *testing.T) {
	o := newOutboxTest(t)
	o.service.Outbox = o.service.Tree.Path(file, "below a file")
	c := o.deliver(false, "disk full")
	_ = c.Deliver(t.Context())
	c.Wait()
	o.expect("good", "disk full")
}

func TestThePublicReasonQuotesNothingOfTheRequest(t *testing.T) {
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "Cannot GET "+r.URL.Path, http.StatusBadRequest)
	}))
	defer echo.Close()
	s := Service{Tree: pvefs.At(t.TempDir())}
	if got, want := PublicReason(s.Ping(t.Context(), echo.URL+"/SECRET")), "the server answers 400 Bad Request"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := PublicReason(s.Ping(t.Context(), "http://%/SECRET")), "the reason is in the journal of pveagent"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
