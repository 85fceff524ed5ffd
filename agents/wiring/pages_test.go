package wiring

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	devtools "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/page"
	browser "github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"etcpve/agents/access"
	"etcpve/agents/web"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/lab"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/system"
)

// A visitor sits at a browser that shows the pages of a node.
type visitor struct {
	testing.TB
	dir  string     // has the executables, and the storage that all nodes share
	tree pvefs.Tree // the mount of the node
	lab  *lab.Lab
	at   context.Context // the browser's
	url  string
}

const (
	visitorName     = "admin@pve"
	visitorPassword = "open-sesame"
)

// newVisitor skips the test unless Chromium and some other programs are there.
func newVisitor(t testing.TB, needed ...string) *visitor {
	t.Helper()
	system.Test(t)
	if os.Getuid() != 0 {
		t.Skip("mounts need root")
	}
	for _, program := range append(needed, "chromium") {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	if !web.Built() {
		t.Fatal("the pages are not in this program: use make build first")
	}
	return &visitor{TB: t, dir: t.TempDir()}
}

// visitLab opens the pages of the first node of a new lab, in which all agents run.
func (v *visitor) visitLab(nodes int) {
	v.Helper()
	programs.Install(v, v.dir, "pveagent", "pmxcfs")
	v.must(os.Symlink("pmxcfs", v.dir+"/pvecm"))
	v.must(os.MkdirAll(v.dir+"/shared", 0o755))
	v.lab = lab.Up(v.TB, nodes, "AGENTS=yes", "BIN="+v.dir)
	v.tree = pvefs.At(v.lab.Path(1, ""))
	v.write("storage.cfg", "dir: local\n\tpath "+v.dir+"/shared\n\tcontent images,iso,rootdir,vztmpl,backup\n\tshared 1\n")
	v.onNode(1, "pveagent pvesm init local")
	v.addUser(visitorName, "/", "Administrator")
	v.open(v.lab.Forward(1, 8006))
}

func (v *visitor) addUser(name, path, role string) {
	v.Helper()
	for _, line := range []string{"user add " + name + " --password " + visitorPassword, "acl modify " + path + " --users " + name + " --roles " + role} {
		var said strings.Builder
		if code := tools["pveum"](env{Tree: v.tree, Node: "n1", Run: v.dir}).Run(v.Context(), strings.Fields(line), strings.NewReader(""), &said, &said); code != 0 {
			v.Fatalf("pveum %s: %s", line, &said)
		}
	}
}

// open starts the browser, which resolves no name but localhost. Its profile is left to the library,
// which ends the helper processes that still write there before it removes the directory.
func (v *visitor) open(address string) {
	v.Helper()
	flags := append(browser.DefaultExecAllocatorOptions[:], browser.IgnoreCertErrors,
		browser.StartTimeout(patience), browser.WSURLReadTimeout(patience),
		browser.NoSandbox, // with which Chromium does not run as root
		browser.DisableGPU, browser.WindowSize(1440, 900), browser.Flag("disable-quic", true), browser.Flag("disable-component-update", true),
		browser.Flag("no-proxy-server", true), browser.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1"))
	ctx, end := browser.NewExecAllocator(v.Context(), append(flags, v.chromiumWithoutNetlink()...)...)
	v.Cleanup(end)
	v.at, end = browser.NewContext(ctx)
	v.Cleanup(end)
	t, complaints := v.TB, browser.Console(v.at)
	go func() {
		for m, err := range complaints {
			if err != nil {
				return
			}
			// Refused requests and lost connections are part of the tests.
			if m.Type == browser.ConsoleException || m.Type == "error" && !expectedComplaint.MatchString(m.Text) {
				t.Errorf("the browser: %s", m.Text)
			} else if strings.Contains(m.Text, "net::ERR_") {
				t.Logf("the browser: %s", m.Text) // the page only says that there was no answer
			}
		}
	}()
	v.url = "https://" + address + "/"
	v.do(browser.Navigate(v.url))
}

var expectedComplaint = regexp.MustCompile(`^Failed to load resource|^WebSocket connection to|^Failed (when|while) connect`)

// part runs a subtest at the same browser. One that fails leaves no dialog or note to the next.
func (v *visitor) part(name string, test func(*visitor)) {
	if !v.TB.(*testing.T).Run(name, func(t *testing.T) {
		own := *v
		own.TB = t
		test(&own)
	}) {
		v.script(`document.querySelectorAll("dialog").forEach((d) => d.close()); document.querySelectorAll(".note button:last-child").forEach((b) => b.click())`)
	}
}

func (v *visitor) must(err error) {
	v.Helper()
	if err != nil {
		v.Fatal(err)
	}
}

func (v *visitor) run(program string, args ...string) {
	v.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		v.Fatalf("%s: %v\n%s", program, err, out)
	}
}

func (v *visitor) write(name, text string) {
	v.Helper()
	v.must(os.WriteFile(v.tree.Path(name), []byte(text), 0o640))
}

// read returns a file of the tree, or "" while there is none.
func (v *visitor) read(name string) string {
	text, _ := os.ReadFile(v.tree.Path(name))
	return string(text)
}

func (v *visitor) await(what string, ok func() bool) {
	v.Helper()
	await.Poller{Interval: 20 * time.Millisecond, State: v.text}.True(v, what, ok)
}

// saved waits until a file has a text, and no lock.
func (v *visitor) saved(name, text string) {
	v.Helper()
	v.await(fmt.Sprintf("%q in %s", text, name), func() bool {
		now := v.read(name)
		return strings.Contains(now, text) && !strings.Contains(now, "lock:")
	})
}

func (v *visitor) do(steps ...browser.Action[browser.Void]) {
	v.Helper()
	ctx, end := context.WithTimeout(v.at, patience)
	defer end()
	if err := browser.Do(ctx, steps...); err != nil {
		v.Fatalf("%v; the page says:\n%s", err, v.text())
	}
}

// script runs in the page, to the end of its promise if it is one.
func (v *visitor) script(source string) {
	v.Helper()
	v.do(browser.Evaluate[browser.Void](source, browser.EvalAwaitPromise))
}

// runsInEachPage has a script run first in each page that is loaded from now on.
func (v *visitor) runsInEachPage(source string) {
	v.Helper()
	_, err := browser.Call(v.at, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: source})
	v.must(err)
}

func (v *visitor) text() string {
	text, err := browser.Run(v.at, browser.Evaluate[string]("document.body.innerText"))
	if err != nil {
		return err.Error()
	}
	return strings.Join(strings.Fields(text), " ")
}

// until waits for an expression to be true in the page. In it, all(selector) finds elements:
// those of the dialog on top, if there is one.
func (v *visitor) until(expression string, values ...any) {
	v.Helper()
	const all = `(selector) => [...(document.querySelector("dialog.login") ?? [...document.querySelectorAll("dialog")].at(-1) ?? document).querySelectorAll(selector)]`
	expression = fmt.Sprintf(expression, values...)
	v.await(strings.Join(strings.Fields(expression), " "), func() bool {
		ok, err := browser.Run(v.at, browser.Evaluate[bool]("((all) => !!("+expression+"))("+all+")"))
		return err == nil && ok // the page may be loading
	})
}

// does takes steps: "#/ROUTE" goes there, "?TEXT" waits for a text and "!TEXT" for its end,
// "@TEXT" opens the row that has it, "NAME=VALUE" fills in a field, "." waits until no dialog
// is open and no task runs, and anything else is pressed.
func (v *visitor) does(steps ...string) {
	v.Helper()
	for _, step := range steps {
		switch name, value, field := strings.Cut(step, "="); {
		case step[0] == '#':
			v.script(fmt.Sprintf(`location.hash === %q || new Promise((then) => { onhashchange = () => setTimeout(then); location.hash = %[1]q; })`, step))
		case step[0] == '?':
			v.says(step[1:])
		case step[0] == '!':
			v.until("!document.body.innerText.includes(%q)", step[1:])
		case step[0] == '@':
			v.until(`all("tr.opens").some((row) => row.innerText.includes(%q) && !row.click())`, step[1:])
		case step == ".":
			v.until(`!document.querySelector("dialog, .note:not(.good)")`)
		case field:
			v.set(name, value)
		default:
			v.press(step)
		}
	}
}

// press uses the control that a screen reader calls so; "*NAME" is one whose name ends so.
// It waits while a form is being sent: the view behind it may show the result before the dialog closes.
func (v *visitor) press(name string) {
	v.Helper()
	end, loose := strings.CutPrefix(name, "*")
	v.until(`!all("form[aria-busy=true]").length && all("button, a, summary, [type=checkbox], [role=treeitem]").some((b) => {
		const [name, wanted] = [b.ariaLabel ?? b.textContent.trim(), %q];
		return (%t ? name.endsWith(wanted) : name === wanted) && !b.disabled && b.checkVisibility() && !b.click();
	})`, end, loose)
}

// set fills in a field, ticks it, or chooses from its list or its radio buttons.
func (v *visitor) set(name, value string) {
	v.Helper()
	v.until(`all('[name=%q]').filter((field) => field.type !== "radio" || field.value === %q).slice(0, 1).some((field) => {
		const value = %[2]q;
		if (field.type === "radio") return !field.click();
		if (field.options && ![...field.options].some((o) => o.value === value)) return false;
		if (field.type === "checkbox") return field.checked === (value === "1") || !field.click();
		field.value = value;
		return ["input", "change"].map((type) => field.dispatchEvent(new Event(type, { bubbles: true })));
	})`, name, value)
}

// types presses keys as a keyboard does: no character follows one that the page has taken.
func (v *visitor) types(text string) {
	v.Helper()
	v.do(browser.KeyEvent(text, func(key *input.DispatchKeyEventParams) {
		if key.Type == kb.KeyDown {
			key.Type = kb.KeyRawDown
		}
	}))
}

// says waits for a text in the page.
func (v *visitor) says(text string) {
	v.Helper()
	v.until("document.body.innerText.includes(%q)", text)
}

// uploads puts a file on the shared storage, by way of another node.
func (v *visitor) uploads(file string) {
	v.Helper()
	v.does("#/storage/n2/local", "?Upload")
	v.do(browser.SetUploadFiles(browser.CSS("input[type=file]"), []string{file}))
	v.until(`all("tbody")[0]?.innerText.includes(%q)`, "/"+filepath.Base(file))
}

// downloads presses a button, and returns the text of the file that the browser saves.
func (v *visitor) downloads(button, name string) string {
	v.Helper()
	_, err := browser.Call(v.at, devtools.SetDownloadBehavior, devtools.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: v.dir})
	v.must(err)
	v.press(button)
	var text []byte
	v.await(name, func() bool {
		text, err = os.ReadFile(filepath.Join(v.dir, name))
		return err == nil && len(text) > 0
	})
	return string(text)
}

// chooses takes an item of the context menu of the element that has a text. The menu is
// opened anew until it has the item.
func (v *visitor) chooses(selector, text, item string) {
	v.Helper()
	v.until(`all(%q).some((e) => {
		if (!e.innerText.includes(%q)) return false;
		e.dispatchEvent(new MouseEvent("contextmenu", { bubbles: true }));
		const item = all("[role=menuitem]").find((b) => b.textContent === %q);
		(item ?? document.querySelector("dialog")).click();
		return item;
	})`, selector, text, item)
}

// logOut waits for the new page. Until then, a refused request can open a login dialog in the old one, which would take what is typed.
func (v *visitor) logOut(user string) {
	v.Helper()
	v.script(`window.isOld = true`)
	v.does(user, "Log out")
	v.until(`!window.isOld`)
}

func (v *visitor) signIn(user string) {
	v.Helper()
	name, realm, _ := strings.Cut(user, "@")
	v.does("realm="+realm, "username="+name, "password="+visitorPassword, "Log in")
}

func (v *visitor) enter(user string) {
	v.Helper()
	v.signIn(user)
	v.until(`all("[role=treeitem]").length > 1`)
}

// enterAsRoot goes on with a session that root@pam has, whose password would be the machine's.
func (v *visitor) enterAsRoot() {
	v.Helper()
	ticket, err := access.NewAuthenticator(v.tree).Ticket("root@pam")
	v.must(err)
	v.script(fmt.Sprintf("document.cookie = 'PVEAuthCookie=%s; path=/; secure'", url.QueryEscape(ticket)))
	v.do(browser.Reload())
	v.until(`all("[role=treeitem]").length > 1`)
}

// deleteTicket has the server delete the cookie, which scripts can neither read nor replace.
func (v *visitor) deleteTicket() {
	v.Helper()
	v.script(`navigator.locks.request("session", () => fetch("/session", { method: "DELETE" }))`)
}

// endSession takes the ticket away behind the page's back, and sends the open form without it.
func (v *visitor) endSession() {
	v.Helper()
	v.deleteTicket()
	v.script(`document.querySelector("dialog:not(.login) form").requestSubmit()`)
	v.says("Your session has ended")
}
