package iso

import (
	"context"
	"fmt"
	"testing"
	"time"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/await"
)

// A user sits at Chromium with a mouse and a keyboard, and counts the clicks.
type user struct {
	*testing.T
	tab    context.Context
	clicks int
}

// openBrowser goes to an address of the machine. The browser reaches it at forwarded, and reaches nothing else.
func openBrowser(t *testing.T, address, forwarded string) *user {
	flags := append(browser.DefaultExecAllocatorOptions[:], browser.ExecPath("chromium"), browser.IgnoreCertErrors,
		browser.StartTimeout(slowly.Timeout), browser.WSURLReadTimeout(slowly.Timeout), browser.NoSandbox, browser.DisableGPU,
		browser.WindowSize(1440, 900), browser.Flag("disable-quic", true), browser.Flag("no-proxy-server", true),
		browser.Flag("host-resolver-rules", "MAP "+address+" "+forwarded+", MAP * ~NOTFOUND"))
	ctx, end := browser.NewExecAllocator(t.Context(), flags...)
	t.Cleanup(end)
	tab, end := browser.NewContext(ctx)
	t.Cleanup(end)
	u := &user{T: t, tab: tab, clicks: 2} // to pass the warning about the node's own certificate
	u.do(browser.Navigate("https://" + address + "/"))
	return u
}

func (u *user) do(action browser.Action[browser.Void]) {
	u.Helper()
	if err := browser.Do(u.tab, action); err != nil {
		u.Fatal(err)
	}
}

func (u *user) pageText() string {
	text, err := browser.Run(u.tab, browser.Evaluate[string]("document.body.innerText"))
	if err != nil {
		return err.Error()
	}
	return text
}

// until waits for an expression to be true in the page. It gives up when the page reports a failure.
func (u *user) until(format string, args ...any) {
	u.Helper()
	expression := fmt.Sprintf(format, args...)
	await.Poller{Interval: time.Second, State: u.pageText}.True(u, expression, func() bool {
		if hasFailed, _ := browser.Run(u.tab, browser.Evaluate[bool](`!!document.querySelector(".note.bad, .failure")`)); hasFailed {
			u.Fatalf("the page reports a failure:\n%s", u.pageText())
		}
		isTrue, err := browser.Run(u.tab, browser.Evaluate[bool]("!!("+expression+")"))
		return err == nil && isTrue // the page may be loading
	})
}

// awaitsResult waits until no dialog is open and no task runs.
func (u *user) awaitsResult() {
	u.Helper()
	u.until(`!document.querySelector("dialog, .note:not(.good)")`)
}

// findControl is a function for the page. It scrolls to the enabled control with a name or a label, and
// returns it unless something covers it.
const findControl = `((wanted) => [...document.querySelectorAll("a, button, input, select, [role=treeitem]")].find((e) => {
	if (e.disabled || (e.name || e.ariaLabel || e.textContent.trim()) !== wanted) return false;
	e.scrollIntoView({ block: "center" });
	const box = e.getBoundingClientRect();
	return e.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2));
}))`

// click finds and clicks in one step, because the layout moves while a slow node answers.
func (u *user) click(name string) {
	u.Helper()
	u.until(`[%s(%q)].some((e) => { e?.focus(); e?.click(); return e; })`, findControl, name)
	u.clicks++
}

// choose takes two clicks: one opens the list.
func (u *user) choose(name, value string) {
	u.Helper()
	u.until(`[%s(%q)].some((e) => e && (e.value = %q) === e.value && e.dispatchEvent(new Event("change", { bubbles: true })))`, findControl, name, value)
	u.clicks += 2
}

// fill replaces the text of a field, and those of the following ones, which Tab leads to. The field must have the focus.
func (u *user) fill(name string, texts ...string) {
	u.Helper()
	u.until(`document.activeElement.name === %q`, name)
	for i, text := range texts {
		if i > 0 {
			u.do(browser.KeyEvent("\t"))
		}
		u.do(browser.Evaluate[browser.Void]("document.activeElement.select()"))
		u.do(browser.KeyEvent(text))
	}
}
