package notify

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"etcpve/agents/kit/notification"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format"
)

const errorsButBackups = `{"all-of":[{"match":{"type":"severity","severities":["error"]}},{"not":{"match":{"type":"field","field":"type","values":["vzdump"]}}}]}`

func TestAnExpressionDecidesWhatIsDelivered(t *testing.T) {
	var delivered atomic.Int32
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { delivered.Add(1) }))
	defer hook.Close()
	tree := resttest.NewTree(t)
	tree.Put(file, "webhook: hook\n\tmethod post\n\turl "+hook.URL+"\n\nmatcher: some\n\tmatch-severity info\n\tinvert-match 1\n\ttarget hook\n")
	service := Service{Tree: tree.Mount, Node: "n1", Run: &office{}}
	const at, invalid = "/cluster/notifications/matchers/some", `null,"message":"Parameter verification failed.\n","errors":{"expression":"`
	indented := url.QueryEscape(strings.ReplaceAll(errorsButBackups, "[", "[\n  "))
	s := tree.Serve(Table(service))
	const migrated = `"expression":"{\"not\":{\"all-of\":[{\"match\":{\"type\":\"severity\",\"severities\":[\"info\"]}}]}}","name":"some"`
	if _, body := s.Ask("GET", "/api2/json"+at+"?migrate-to-expression=1", resttest.Root, nil); !strings.Contains(body, migrated) {
		t.Errorf("got %s, want it to have %s", body, migrated)
	}
	s.Want([][3]string{
		{"PUT " + at + " expression=" + indented, invalid + "cannot be combined with invert-match", ""},
		{"PUT " + at + " delete=invert-match&delete=match-severity&expression=%7B%7D", invalid + "expected an object", ""},
		{"PUT " + at + " delete=invert-match&delete=match-severity&expression=" + indented, "null}", ""},
		{"PUT " + at + " comment=kept", "null}", ""},
	})
	if text := tree.Read(file); !strings.Contains(text, "\texpression "+errorsButBackups+"\n") {
		t.Errorf("the file lacks the expression in one line:\n%s", text)
	}
	for event, want := range map[[2]string]int32{{"error", "acme"}: 1, {"error", "vzdump"}: 0, {"warning", "acme"}: 0, {"error", "fencing"}: 0} {
		err := service.Tell(t.Context(), notification.Event{Severity: event[0], Time: time.Now(), Fields: map[string]string{"type": event[1]}})
		if got := delivered.Swap(0); err != nil || got != want {
			t.Errorf("%v: got %d deliveries, %v; want %d", event, got, err, want)
		}
	}
}

func TestAnInvalidExpressionStopsOnlyItsMatcher(t *testing.T) {
	const config = "gotify: ta\n\tserver http://127.0.0.1\n\ngotify: tb\n\tserver http://127.0.0.1\n\n" +
		"matcher: future\n\texpression {\"match\":{\"type\":\"weather\"}}\n\ttarget ta\n\n" +
		"matcher: default-matcher\n\texpression {\"match\":{\"type\":\"field\",\"field\":\"type\",\"regex\":\"^fenc\"}}\n\ttarget tb\n"
	refused, _ := format.Check(file, []byte(config))
	if len(refused) != 1 || refused[0].Line != 8 || refused[0].Key != "expression" {
		t.Errorf("a save gives %v, want it refused for the expression on line 8", refused)
	}
	tree := resttest.NewTree(t)
	tree.Put(file, config)
	targets, err := Service{Tree: tree.Mount}.targetsFor(notification.Event{Fields: map[string]string{"type": "fencing"}})
	if len(targets) != 1 || targets[0].id != "tb" || err == nil || !strings.Contains(err.Error(), "matcher 'future'") {
		t.Errorf("got %v, %v; want the target tb, and an error about the other matcher", targets, err)
	}
}
