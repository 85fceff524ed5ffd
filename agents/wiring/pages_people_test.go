package wiring

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	browser "github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"etcpve/agents/kit/sample"
)

// goesBack finds what has changed since a moment, and restores it.
func (v *visitor) goesBack() {
	v.write("datacenter.cfg", "max_workers: 2\n")
	then := time.Now()
	v.await("the next second", func() bool { return time.Now().Unix() > then.Unix() })
	v.does("#/settings", "Options: Edit", "max_workers=3", "Save", ".")
	v.does("#/past/files", "moment="+then.Format("2006-01-02T15:04:05"), "?Earlier version", "!user.cfg", "@datacenter.cfg", "?-max_workers: 3", "?+max_workers: 2", "Restore this version", ".")
	v.saved("datacenter.cfg", "max_workers: 2\n")
}

// readsGraphs points at the middle of each period, on a storage that was measured for more than a year.
func (v *visitor) readsGraphs() {
	const day = 24 * time.Hour
	file := v.tree.Path("../../run/etcpve/rrd", sample.StorageForm, "n1/aged")
	v.must(os.MkdirAll(filepath.Dir(file), 0o755))
	v.run("rrdtool", "create", file, "--start", "now-400d", "--step", "60", "DS:total:GAUGE:99999999:0:U", "DS:used:GAUGE:99999999:0:U",
		"RRA:AVERAGE:0.5:1:1440", "RRA:AVERAGE:0.5:30:1440", "RRA:AVERAGE:0.5:360:1440", "RRA:AVERAGE:0.5:10080:570")
	v.run("rrdtool", "update", file, "N:8192:3072")
	v.write("storage.cfg", v.read("storage.cfg")+"\ndir: aged\n\tpath /run/etcpve/aged\n\tcontent iso\n")
	v.does("#/storage/n1/aged/summary")
	for name, length := range map[string]time.Duration{"hour": time.Hour, "day": day, "week": 7 * day, "month": 30 * day, "year": 365 * day} {
		v.set("timeframe", name)
		v.until(`all(".u-over").some((plot) => {
			const { x, y, width } = plot.getBoundingClientRect();
			for (const type of ["mouseenter", "mousemove"]) plot.dispatchEvent(new MouseEvent(type, { clientX: x + width / 2, clientY: y + 9, movementX: 1 }));
			const [time, used] = all(".u-value").map((cell) => cell.textContent);
			return used === "3 KiB" && Math.abs((Date.now() - Date.parse(time)) / %d - 0.5) < 0.1;
		})`, length.Milliseconds())
	}
}

// readsMarkup finds HTML in notes, settings and files as the text that it is.
func (v *visitor) readsMarkup() {
	const script = `<script>document.title=1</script>`
	const markup = `<img src=x id=made>` + script
	v.write(example, "#**bold** "+markup+" [link](javascript%3Avoid(0))\n"+v.read(example)+"args: "+markup+"\n")
	for _, view := range [][2]string{{"file", markup}, {"options", markup}, {"summary", script}} { // notes hide the tags of layout
		v.does("#/guest/100/"+view[0], "?"+view[1])
		v.until(`all("main img, main script").length === 0`)
	}
	v.until(`all(".markdown :is(b, strong)").length === 1 && all(".markdown a[href]").length === 0`)
	v.does("!<img")
}

// usesKeys finds a guest, changes it and walks the tree without a pointer.
func (v *visitor) usesKeys() {
	v.does("#/cluster")
	v.tabsTo("Search")
	v.types("tag:web -kept\r")
	v.until(`all("h1")[0].textContent === "100 first"`)
	v.tabsTo("Hardware")
	v.types("\r")
	v.tabsTo("cores: Edit")
	v.types("\r")
	v.until(`document.activeElement.name === "cores"`)
	v.types("3\r")
	v.saved(example, "cores: 3\n")
	v.until(`document.activeElement.ariaLabel === "cores: Edit"`)
	v.tabsTo("100 first")
	v.types(kb.ArrowDown + "\r")
	v.until(`location.hash === "#/guest/101/hardware"`)
}

// exportsList sorts and searches the guests, sees a tag in the datacenter's colour, and saves what was found.
func (v *visitor) exportsList() {
	v.write("datacenter.cfg", "tag-style: color-map=web:000080\n")
	v.does("#/guests", "Name", "words=-name:kept")
	v.until(`all("tbody b").map((name) => name.textContent).join() === "box,first"`)
	v.until(`all("tbody .tag").some(({ style }) => style.backgroundColor === "rgb(0, 0, 128)" && style.color === "rgb(255, 255, 255)")`)
	lines := strings.Fields(v.downloads("CSV", "guests.csv"))
	if len(lines) != 3 || !strings.HasPrefix(lines[0], `"vmid","name",`) || !strings.HasPrefix(lines[1], `"100","first",`) {
		v.Errorf("guests.csv: %q", lines)
	}
	v.set("words", "")
}

func (v *visitor) tabsTo(name string) {
	v.Helper()
	v.await("the focus on "+name, func() bool {
		v.types("\t")
		now, err := browser.Run(v.at, browser.Evaluate[string](`document.activeElement.ariaLabel ?? document.activeElement.textContent`))
		return err == nil && now == name
	})
}

// hasFewRights is a user of one guest, who is offered only what works, in each language.
func (v *visitor) hasFewRights() {
	v.addUser("bea@pve", "/vms/100", "PVEVMUser")
	v.does("#/guests")
	v.logOut("root@pam")
	v.does("language=zh", "?用户名", "language=de", "?Benutzername", "language=en", "?User name")
	v.enter("bea@pve")
	v.does("?100 first", "!kept", "!Create VM", "!Permissions")
	for _, route := range v.routes("guests", "guest/100", "node/n1") {
		v.opens(route)
	}
	v.does("#/guest/100/hardware", "?64 MiB", "!Edit")
	v.does("#/guest/100/file", "memory=128", "Save", "?You lack a privilege", "Cancel", "More", "?Back up now", "!Migrate")
	v.does("#/guest/101", "?you may not see it")
}

// routes lists the views that the menus of some objects offer, but for those that start a
// shell or wait for apt.
func (v *visitor) routes(objects ...string) (all []string) {
	v.Helper()
	for _, object := range objects {
		v.opens("#/" + object)
		found, err := browser.Run(v.at, browser.Evaluate[[]string](`[...document.querySelectorAll(".tabs a")].map((a) => a.hash).filter((to) => !/n1.console|updates|maintenance/.test(to))`))
		v.must(err)
		all = append(all, found...)
	}
	return all
}

// opens waits for a view, which has to fit the screen and to ask only for what exists and is allowed.
func (v *visitor) opens(route string) {
	v.Helper()
	v.does(route)
	v.until(`all(".view").some((view) => !view.innerText.includes("Loading") && view.scrollWidth <= view.clientWidth) && document.documentElement.scrollWidth <= innerWidth /* %s */`, route)
	if text := v.text(); strings.Contains(text, "not implemented") || strings.Contains(text, "You lack") || strings.Contains(text, "Refused:") {
		v.Errorf("%s: %s", route, text)
	}
}

// designedForms are the steps that open the forms with a layout of their own.
var designedForms = []string{
	"#/node/n1|More|Create VM", "#/node/n1|More|Create container", "#/guest/100/hardware|Add|Hard disk", "#/guest/100/options|@Boot order",
	"#/storages|Definitions: Add|content:backup=1", "#/backupJobs|Backup jobs: Add|selection=these", "#/firewall|Rules: Add", "#/permissions/users|Users: Add",
	"#/node/n1/network|Interfaces: Add", "#/highAvailability|Rules: Add",
}

// checksViews has axe check the views for WCAG 2.2 AA, on a phone in the dark and on a desk by
// day. Unless it is thorough, each view has its turn on one of them.
func (v *visitor) checksViews(thorough bool) {
	v.runFile("../web/vendor/axe-core/axe.min.js")
	routes := append(v.routes("guests", "guest/100", "node/n1", "storage/n1/local"), "#/guest/102/network", "#/account", "#/file/storage.cfg",
		"#/manual/qm.conf.5", "#/past/files", "#/past/transaction", "#/permissions/permissions", "#/permissions/tokens", "#/permissions/realms", "#/sdn/vnets")
	for turn, theme := range []string{"dark", "light"} {
		v.do(browser.EmulateViewport([]int64{360, 1440}[turn], 740))
		v.script(fmt.Sprintf("document.documentElement.style.colorScheme = %q", theme))
		for i, route := range routes {
			if thorough || i%2 == turn {
				v.opens(route)
				v.checks(route+" "+theme, ".view")
			}
		}
		v.does("#/guest/100/hardware")
		v.checks("the frame", "html")
		v.does("Add")
		v.checks("a menu", "dialog")
		v.does("Network device", "net0.tag=1")
		v.checks("a form", "dialog")
		v.press("Cancel")
		for i, steps := range designedForms {
			if thorough || i%2 == turn {
				v.does(strings.Split(steps, "|")...)
				v.until(`all("form").some((form) => form.closest("dialog")?.scrollWidth <= innerWidth) /* %s */`, steps)
				v.checks(steps+" "+theme, "dialog")
				v.press("Cancel")
			}
		}
	}
	v.Logf("axe has checked %d views", len(routes))
}

func (v *visitor) checks(what, selector string) {
	v.Helper()
	if found := v.axeFindings(selector); len(found) > 0 {
		v.Errorf("%s:\n%s", what, strings.Join(found, "\n"))
	}
}

// axeFindings returns the violations of WCAG 2.2 AA in a part of the page.
func (v *visitor) axeFindings(selector string) []string {
	v.Helper()
	const check = `axe.run(%q, { runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"], resultTypes: ["violations"] })
		.then((r) => r.violations.flatMap((v) => v.nodes.map((n) => v.id + ": " + n.html)))`
	found, err := browser.Run(v.at, browser.Evaluate[[]string](fmt.Sprintf(check, selector), browser.EvalAwaitPromise))
	v.must(err)
	return found
}
