package methods

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/rest/resttest"
)

// A desk is where users of a test log in.
type desk struct {
	*resttest.Tree
	*resttest.Server
	alarms chan string
}

// said is what they are answered.
type said struct {
	Status int `json:"-"`
	Data   struct {
		Ticket, CSRFPreventionToken, ID, Challenge string
		NeedTFA                                    int
		Recovery                                   []string
	}
	Message string
	Errors  map[string]string
}

func newDesk(t *testing.T) desk {
	t.Helper()
	tree, alarms := resttest.NewTree(t), make(chan string, 100)
	return desk{tree, tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Who: tree.Who, Late: 1, Realms: access.Realms{"pve": knows{}}, Log: slog.New(slog.DiscardHandler),
		Alarm: func(text string) { alarms <- text }, Failures: t.TempDir()})), alarms}
}

// do asks for something, as who has a ticket if there is one.
func (d desk) do(verb, path string, as *said, pairs ...string) *said {
	d.Helper()
	form := url.Values{}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		form.Set(key, value)
	}
	headers := "Content-Type: application/x-www-form-urlencoded"
	if as != nil {
		headers += "\nCookie: PVEAuthCookie=" + url.QueryEscape(as.Data.Ticket) + "\nCSRFPreventionToken: " + as.Data.CSRFPreventionToken
	}
	status, body := d.Ask(verb, "/api2/json"+path, headers, form)
	answer := &said{Status: status}
	if err := json.Unmarshal([]byte(body), answer); err != nil {
		d.Fatalf("%s: %v: %s", path, err, body)
	}
	return answer
}

func (d desk) login(pairs ...string) *said {
	d.Helper()
	return d.do("POST", "/access/ticket", nil, append([]string{"username=ann@pve"}, pairs...)...)
}

// code is what a phone shows, asked of oathtool, some steps of time away.
func code(t *testing.T, steps int) string {
	t.Helper()
	now := time.Now().Add(time.Duration(steps) * 30 * time.Second).UTC().Format("2006-01-02 15:04:05 UTC")
	out, err := exec.Command("oathtool", "--totp", "-b", "-N", now, "JBSWY3DPEHPK3PXP").Output()
	if err != nil {
		t.Skipf("needs the Debian package oathtool: %v", err)
	}
	return strings.TrimSpace(string(out))
}

const phone = "totp=otpauth://totp/test:ann?secret=JBSWY3DPEHPK3PXP"

func TestCodesOfAPhone(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	in := d.login("password=right")
	for want, pairs := range map[string][]string{
		"password": {"type=totp", "description=phone", phone, "value=" + code(t, 0)},
		"value":    {"type=totp", "description=phone", phone, "value=000000", "password=right"},
		"totp":     {"type=totp", "description=phone", "totp=otpauth://totp/ann?secret=1", "value=000000", "password=right"},
	} {
		if a := d.do("POST", "/access/tfa/ann@pve", in, pairs...); a.Status != 400 || a.Errors[want] == "" {
			t.Errorf("wrong %s: %+v", want, a)
		}
	}
	if a := d.do("POST", "/access/tfa/ann@pve", in, "type=totp", "description=phone", phone, "value="+code(t, 0), "password=right"); a.Status != 200 || a.Data.ID == "" {
		t.Fatalf("%+v", a)
	}
	if text := d.Read("user.cfg"); !strings.Contains(text, "user:ann@pve:1:0:::::x:") {
		t.Error(text)
	}
	half := d.login("password=right")
	if half.Data.NeedTFA != 1 || !strings.HasPrefix(half.Data.Ticket, `PVE:!tfa!{"totp"%3Atrue}:`) {
		t.Fatalf("%+v", half)
	}
	if a := d.do("GET", "/access/permissions", half); a.Status != 401 {
		t.Errorf("half a ticket opens: %d", a.Status)
	}
	challenge, now := "tfa-challenge="+half.Data.Ticket, code(t, 0)
	full := d.login(challenge, "password=totp:"+now)
	if full.Status != 200 || full.Data.NeedTFA != 0 || d.do("GET", "/access/permissions", full).Status != 200 {
		t.Errorf("the right code: %+v", full)
	}
	for name, pairs := range map[string][]string{
		"a code twice":            {challenge, "password=totp:" + now},
		"half a ticket alone":     {"password=" + half.Data.Ticket},
		"a code without its type": {"password=right", "otp=" + code(t, 1)},
		"a wrong password":        {"password=wrong", "otp=totp:" + code(t, 1)},
		"both ways":               {challenge, "password=totp:" + code(t, 1), "otp=totp:" + code(t, 1)},
		"only the password":       {"password=right", "path=/vms/100", "privs=VM.Audit"},
	} {
		if a := d.login(pairs...); a.Status != 401 {
			t.Errorf("%s: %+v", name, a)
		}
	}
	if a := d.login("password=right", "otp=totp:"+code(t, 1)); a.Status != 200 || a.Data.NeedTFA != 0 {
		t.Errorf("in one step: %+v", a)
	}
}

// TestTooManyWrongCodesLock has them tried at once: each counts. A key that was written
// down lets the user in, and has codes count again.
func TestTooManyWrongCodesLock(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	in := d.login("password=right")
	keys := d.do("POST", "/access/tfa/ann@pve", in, "type=recovery", "password=right").Data.Recovery
	if a := d.do("POST", "/access/tfa/ann@pve", in, "type=totp", "description=phone", phone, "value="+code(t, 0), "password=right"); a.Status != 200 || len(keys) != 10 {
		t.Fatalf("%+v, %v", a, keys)
	}
	challenge := "tfa-challenge=" + d.login("password=right").Data.Ticket
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if a := d.login(challenge, "password=totp:000000"); a.Status != 401 {
				t.Errorf("%+v", a)
			}
		})
	}
	all.Wait()
	if a := d.login(challenge, "password=totp:"+code(t, 0)); a.Status != 401 || !strings.Contains(d.Read("priv/tfa.cfg"), `"totp-locked":true`) {
		t.Errorf("after eight wrong codes: %+v", a)
	}
	for _, want := range []int{200, 401} { // each key counts once
		if a := d.login(challenge, "password=recovery:"+keys[3]); a.Status != want {
			t.Errorf("a recovery key: %+v; want %d", a, want)
		}
	}
	if a := d.login(challenge, "password=totp:"+code(t, 1)); a.Status != 200 {
		t.Errorf("after the recovery: %+v", a)
	}
	if a := d.login("password=right"); !strings.Contains(a.Data.Ticket, `"recovery"%3A[0,1,2,4,5,6,7,8,9]`) {
		t.Error(a.Data.Ticket)
	}
}

func TestKeysInUserCfgBecomeFactors(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"JBSWY3DPEHPK3PXP", "v2-0x48656c6c6f21deadbeef"} {
		d := newDesk(t)
		d.Put("domains.cfg", "pve: pve\n\ttfa type=oath\n")
		otp := "otp=totp:" + code(t, 1)
		for _, want := range []int{200, 401} { // a sync writes the key again, and the code stays used
			d.Put("user.cfg", "user:ann@pve:1:0:::::"+key+":\n")
			if a := d.login("password=right", otp); a.Status != want {
				t.Errorf("%s: %+v, want %d", key, a, want)
			}
			if users, factors := d.Read("user.cfg"), d.Read("priv/tfa.cfg"); users != "user:ann@pve:1:0:::::x:\n" || strings.Count(factors, "otpauth") != 1 {
				t.Errorf("%s is not converted once: %s%s", key, users, factors)
			}
		}
	}
}

func TestAFactorOfAnUnknownTypeIsStillAskedFor(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.Put("priv/tfa.cfg", `{"users":{"ann@pve":{"totps":[{"id":"1"}]}}}`)
	if a := d.login("password=right"); a.Data.NeedTFA != 1 {
		t.Errorf("the password alone gives %+v, want a challenge", a)
	}
}

// TestKeysOfYubico has the server that the realm names answer.
func TestKeysOfYubico(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { yubico(t, w, r) }))
	defer server.Close()
	d.Put("domains.cfg", "pve: pve\n\ttfa type=yubico,id=7,key=c2VjcmV0,url="+server.URL+"\n")
	if a := d.login("password=right"); a.Status != 401 {
		t.Errorf("without the key that the realm wants: %+v", a)
	}
	d.Put("priv/tfa.cfg", `{"users":{"ann@pve":{"future":{"x":1},"yubico":[{"id":"1","created":1,"entry":"cccccccccccb"}]},"bob@pve":{"totp":5}}}`)
	otp := "cccccccccccb" + strings.Repeat("d", 32)
	for answer, want := range map[string]int{"yubico:" + otp: 200, "yubico:" + strings.Replace(otp, "b", "c", 1): 401, "yubico:" + strings.Repeat("e", 44): 401, "totp:" + code(t, 0): 401} {
		challenge := d.login("password=right")
		if a := d.login("tfa-challenge="+challenge.Data.Ticket, "password="+answer); a.Status != want {
			t.Errorf("%s: %+v; want %d", answer, a, want)
		}
	}
}

// yubico answers as Yubico's server does: a question is signed, and so is the answer.
func yubico(t *testing.T, w http.ResponseWriter, r *http.Request) {
	sign := func(pairs []string) string {
		slices.Sort(pairs)
		mac := hmac.New(sha1.New, []byte("secret"))
		mac.Write([]byte(strings.Join(pairs, "&")))
		return base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	var asked []string
	for key, values := range r.URL.Query() {
		if key != "h" {
			asked = append(asked, key+"="+values[0])
		}
	}
	status := "OK"
	if otp := r.FormValue("otp"); strings.HasPrefix(otp, "e") {
		status = "BAD_OTP"
	}
	if r.FormValue("h") != sign(asked) || r.FormValue("id") != "7" {
		t.Errorf("asked %s", r.URL.RawQuery)
	}
	said := []string{"otp=" + r.FormValue("otp"), "nonce=" + r.FormValue("nonce"), "t=2026-12-21T04:00:00Z0123", "status=" + status}
	fmt.Fprintf(w, "h=%s\r\n%s\r\n\r\n", sign(said), strings.Join(said, "\r\n"))
}
