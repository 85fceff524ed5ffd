package notify

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/notification"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout/pvefs"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	methodtest.Check(t, Table(Service{}), map[string]string{"GET /etcpve/notified-targets": "the first steps in the browser need it"})
}

func TestOnlyTargetsThatCanDeliverCountAsNotified(t *testing.T) {
	const (
		withAddress = "user:root@pam:1:0:::root@example.com:\n"
		phone       = "gotify: phone\n\tserver http://127.0.0.1\n"
		matcher     = "\nmatcher: errors\n\tmatch-severity error\n\ttarget phone\n"
	)
	for name, c := range map[string]struct {
		users, config string
		hasSendmail   bool
		want          string
	}{
		"mail to an address":       {withAddress, "", true, "[map[name:mail-to-root type:sendmail]]"},
		"mail without sendmail":    {withAddress, "", false, "[]"},
		"mail without an address":  {"", "", true, "[]"},
		"a target with a matcher":  {"", phone + matcher, false, "[map[name:phone type:gotify]]"},
		"a target with no matcher": {"", phone, false, "[]"},
		"a disabled target":        {"", phone + "\tdisable 1\n" + matcher, false, "[]"},
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		files := map[string]string{"user.cfg": c.users, file: c.config}
		if c.hasSendmail {
			files["sendmail"] = ""
		}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		got, err := Service{Tree: pvefs.At(dir), Node: "n1"}.listNotified(t.Context(), nil)
		if err != nil || fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, %v; want %s", name, got, err, c.want)
		}
	}
}

// A post office keeps letters.
type office struct{ letters []string }

func (o *office) Run(_ context.Context, c host.Command) ([]byte, error) {
	o.letters = append(o.letters, c.String()+"\n"+string(c.Stdin))
	return nil, nil
}

func TestTargetsAreDefinedAndTold(t *testing.T) {
	tree, letters := resttest.NewTree(t), &office{}
	asked := make(chan string, 10)
	web := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		asked <- r.Method + " " + r.URL.String() + " " + r.Header.Get("X-Gotify-Key") + r.Header.Get("X-Key") + " " + string(body)
	}))
	defer web.Close()
	service := Service{Tree: tree.Mount, Node: "n1", Run: letters}
	s := tree.Serve(Table(service))
	plain := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	const at = "/cluster/notifications"
	s.Want([][3]string{
		{"GET " + at + "/targets", `[{"comment":"Send mails to root@pam's email address","disable":0,"name":"mail-to-root","origin":"builtin","type":"sendmail"}]}`, `null,"message":"Permission check failed`},
		{"POST " + at + "/endpoints/gotify name=phone&token=hidden&server=" + web.URL, `null}`, ""},
		{"POST " + at + "/endpoints/webhook name=hook&method=put&url=" + web.URL + "/%7B%7Burl-encode+title%7D%7D&body=" + plain("{{severity}} {{json fields}}") + "&header=name%3DX-Key%2Cvalue%3D" + plain("{{secrets.key}}") + "&secret=name%3Dkey%2Cvalue%3D" + plain("s3"), `null}`, ""},
		{"GET " + at + "/endpoints/gotify/phone", `{"digest":"`, ""},
		{"POST " + at + "/matchers name=bad&target=phone&match-severity=error", `null}`, ""},
		{"POST " + at + "/targets/phone/test", `null}`, ""},
		{"POST " + at + "/targets/hook/test", `null}`, ""},
		{"POST " + at + "/targets/none/test", `null,"message":"endpoint 'none' does not exist"`, ""},
		{"DELETE " + at + "/endpoints/gotify/phone", `null,"message":"cannot delete 'phone', referenced by: bad"`, ""},
	})
	for _, want := range []string{`POST /message hidden {"message":"This is a test`, `PUT /Test%20notification s3 info {"hostname":"n1","type":"test"}`} {
		if got := <-asked; !strings.HasPrefix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if text := tree.Read("notifications.cfg"); strings.Contains(text, "hidden") {
		t.Errorf("everybody can read %s", text)
	}
	if err := service.Tell(t.Context(), notification.Event{Severity: "error", Title: "Grüße", Text: "it broke", Time: time.Now()}); err != nil {
		t.Error(err)
	}
	if len(letters.letters) != 1 || !strings.Contains(letters.letters[0], "Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=") {
		t.Errorf("%q", letters.letters)
	}
	if got := <-asked; !strings.Contains(got, `"priority":9`) {
		t.Error(got)
	}
}

// TestLettersGoToAServer that speaks SMTP.
func TestLettersGoToAServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	heard := make(chan string, 1)
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		p, all := textproto.NewConn(c), ""
		_ = p.PrintfLine("220 hello")
		for {
			line, err := p.ReadLine()
			if err != nil {
				return
			}
			all += line + "\n"
			switch {
			case line == "DATA":
				_ = p.PrintfLine("354 go on")
				text, _ := p.ReadDotBytes()
				heard <- all + string(text)
				_ = p.PrintfLine("250 ok")
			case line == "QUIT":
				_ = p.PrintfLine("221 bye")
				return
			default:
				_ = p.PrintfLine("250 ok")
			}
		}
	}()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	tree := resttest.NewTree(t)
	tree.Put("notifications.cfg", fmt.Sprintf("smtp: one\n\tserver 127.0.0.1\n\tport %s\n\tmode insecure\n\tfrom-address a@example.org\n\tmailto b@example.org\n", port))
	if err := (Service{Tree: tree.Mount, Node: "n1"}).Test(t.Context(), "one"); err != nil {
		t.Fatal(err)
	}
	if got := <-heard; !strings.Contains(got, "MAIL FROM:<a@example.org>") || !strings.Contains(got, "RCPT TO:<b@example.org>") || !strings.Contains(got, "Subject: Test notification") {
		t.Error(got)
	}
}

func TestMatchersChoose(t *testing.T) {
	e := notification.Event{Severity: "warning", Fields: map[string]string{"type": "vzdump"}, Time: time.Date(2026, 12, 21, 9, 30, 0, 0, time.UTC)} // a Monday
	for _, c := range []struct {
		values map[string][]string
		want   bool
	}{
		{nil, true},
		{map[string][]string{"match-severity": {"error,warning"}}, true},
		{map[string][]string{"match-severity": {"error"}}, false},
		{map[string][]string{"match-severity": {"error"}, "invert-match": {"1"}}, true},
		{map[string][]string{"match-field": {"exact:type=vzdump,test"}, "match-severity": {"error"}}, false},
		{map[string][]string{"match-field": {"regex:type=^vz"}, "match-severity": {"error"}, "mode": {"any"}}, true},
		{map[string][]string{"match-calendar": {"mon..fri 8:00-17"}}, true},
		{map[string][]string{"match-calendar": {"sat,sun 8-17"}}, false},
		{map[string][]string{"match-calendar": {"fri..mon 9:31-17"}}, false},
		{map[string][]string{"disable": {"1"}}, false},
	} {
		if got, err := matches(section.Parsed{Values: c.values}, e); got != c.want || err != nil {
			t.Errorf("%v: %v, %v", c.values, got, err)
		}
	}
	if _, err := matches(section.Parsed{ID: "x", Values: map[string][]string{"match-calendar": {"some day"}}}, e); err == nil {
		t.Error("a calendar that means nothing is taken")
	}
}

// TestTheBuiltinMatcherIsChanged to a web hook, which keeps its secret and gets the cluster's
// own wording.
func TestTheBuiltinMatcherIsChanged(t *testing.T) {
	told := make(chan string, 1)
	sink := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { told <- r.URL.Path }))
	defer sink.Close()
	tree := resttest.NewTree(t)
	tree.Put(templates+"/fencing-subject.txt.hbs", "{{ hostname }}: {{title}}\n")
	tree.Put(templates+"/fencing-body.txt.hbs", "{{#if message}}{{message}}{{/if}}")
	service := Service{Tree: tree.Mount, Node: "n1"}
	const hooks, matcher = " /cluster/notifications/endpoints/webhook", " /cluster/notifications/matchers/default-matcher"
	const refused = `null,"message":"Parameter verification failed.\n","errors":{`
	s := tree.Serve(Table(service))
	s.Want([][3]string{
		{"PUT" + matcher + " target=hook", `null,"message":"Parameter verification failed.`},
		{"POST" + hooks + " name=hook&method=post&secret=name=key,value=YWJj&url=" + sink.URL + "/{{secrets.key}}/{{title}}/{{message}}", "null}"},
		{"PUT" + hooks + "/hook secret=name=key", "null}"},
		{"PUT" + hooks + "/hook secret=abc", refused + `"secret":"expected name=NAME,value=BASE64"`},
		{"PUT" + hooks + "/hook header=name=A,value=*", refused + `"header":"expected name=NAME,value=BASE64"`},
		{"PUT" + hooks + "/hook body={{title}}", refused + `"body":"expected base64-encoded text"`},
		{"POST /cluster/notifications/matchers name=typo&match-severity=eror", refused + `"match-severity":"unknown severity 'eror'`},
		{"POST /cluster/notifications/matchers name=typo&match-field=vzdump", refused + `"match-field"`},
		{"POST /cluster/notifications/matchers name=typo&match-calendar=daily", refused + `"match-calendar"`},
		{"PUT" + matcher + " target=hook&match-field=exact:type=fencing", "null}"},
	})
	event := notification.Event{Severity: "error", Title: "FENCE", Text: "n2", Fields: map[string]string{"type": "fencing", "hostname": "n1"}}
	tree.Must(service.Tell(t.Context(), event))
	if got := <-told; got != "/abc/n1: FENCE/n2" {
		t.Error(got)
	}
	sink.Close()
	if err := service.Tell(t.Context(), event); err == nil || strings.Contains(err.Error(), "abc") {
		t.Errorf("a failure must be told, without the secret: %v", err)
	}
	for path, want := range map[string]string{hooks: `"secret":["name=key"]`, matcher: `"origin":"modified-builtin"`, hooks + "/none": "404"} {
		if got := fmt.Sprint(s.Ask("GET", "/api2/json"+path[1:], resttest.Root, nil)); !strings.Contains(got, want) {
			t.Errorf("%s: %s", path, got)
		}
	}
	s.Want([][3]string{{"PUT" + hooks + "/hook delete=secret", "null}"}, {"DELETE" + matcher, "null}"}, {"GET" + matcher, `{"comment":"Route all`}})
	if text := tree.Read(secrets); strings.Contains(text, "YWJj") {
		t.Error(text)
	}
}

func TestMailHasTheSenderOfTheCluster(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("datacenter.cfg", "email_from: cluster@example.org\n")
	s := Service{Tree: tree.Mount, Run: hosttest.New(t, "$ sendmail -B 8BITMIME -f cluster@example.org -- ops@example.org")}
	tree.Must(s.Mail(t.Context(), []string{"ops@example.org"}, notification.Event{}))
}

func TestMailKeepsItsLastLine(t *testing.T) {
	if text, err := letter(target{}, notification.Event{Text: "one\ntwo"}, "root", nil); err != nil || !bytes.HasSuffix(text, []byte("\r\n\r\none\r\ntwo")) {
		t.Errorf("%q, %v", text, err)
	}
}

func TestMailWithAnHTMLTemplateAndABrokenOne(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put(templates+"/test-body.html.hbs", "<b>{{ message }}</b>")
	tree.Put(templates+"/test-body.txt.hbs", "{{ shout message }}")
	text, err := letter(target{}, Service{Tree: tree.Mount}.worded(notification.Event{Text: "1 < 2", Fields: map[string]string{"type": "test"}}), "root", nil)
	tree.Must(err)
	m, err := mail.ReadMessage(bytes.NewReader(text))
	tree.Must(err)
	_, params, err := mime.ParseMediaType(m.Header.Get("Content-Type"))
	tree.Must(err)
	parts := multipart.NewReader(m.Body, params["boundary"])
	for _, want := range []string{"1 < 2\r\n\r\n" + templates + "/test-body.txt.hbs was not used: template: line 1: unknown helper 'shout'", "<b>1 &lt; 2</b>"} {
		part, err := parts.NextPart()
		tree.Must(err)
		if got, err := io.ReadAll(part); string(got) != want {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
}

func TestABadURLShowsNoSecret(t *testing.T) {
	hook := target{values: map[string][]string{"url": {"http://127.0.0.1:{{ secrets.key }}"}}, secrets: map[string][]string{"secret": {"name=key,value=YWJj"}}}
	if err := (Service{Tree: pvefs.At(t.TempDir())}).webhook(t.Context(), hook, notification.Event{}); err == nil || strings.Contains(err.Error(), "abc") {
		t.Error(err)
	}
}
