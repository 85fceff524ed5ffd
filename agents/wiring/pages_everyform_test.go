package wiring

import (
	"cmp"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
)

// withoutEditForm matches the lists that may be empty: their rows have no form, or need another server.
var withoutEditForm = regexp.MustCompile(`^(Permissions|Accounts|LVM .*|Directories|ZFS pools): Add$`)

// TestEveryEditForm finds all forms that edit something. It saves each without a change, then
// with a change in one field, and then with that field emptied. FIELDS is the number of fields to change in each form.
func TestEveryEditForm(t *testing.T) {
	long.Test(t, "browser", "FIELDS")
	fields, _ := strconv.Atoi(cmp.Or(os.Getenv("FIELDS"), "1"))
	v := newVisitor(t, "lxc-start", "qemu-system-x86_64", "busybox")
	v.visitEverything()
	var forms []stop
	v.explore(os.Getenv("ROUTES"), func(s stop) {
		if s.IsEdit {
			forms = append(forms, s)
		}
		for _, list := range s.Empty {
			if !withoutEditForm.MatchString(list) && s.Route != "#/node/n1/replication" && !strings.HasPrefix(s.Route, "#/guest/111/replication") {
				t.Errorf("%v: testdata/everything.sh has nothing for the list with the button %q", s, list)
			}
		}
	})
	t.Logf("%d forms", len(forms))
	for _, form := range forms {
		v.part(form.String(), func(v *visitor) { v.editsWithoutSideEffects(form.Path, fields) })
	}
}

// withConsequences matches the fields that have to change more than their value: a new port of a bond
// is brought up, and a new medium adds its size and puts its drive into the boot order.
var withConsequences = regexp.MustCompile(`^slaves:|^ide2\.file$`)

// An alternative is another value for a field.
type alternative struct{ Name, Value string }

func (v *visitor) editsWithoutSideEffects(path []string, fields int) {
	before := v.configuration()
	defer v.restore(before)
	v.openForm(path)
	alternatives := callExplorer[[]alternative](v, "alternatives")
	if refusal := callExplorer[string](v, "save"); refusal != "" {
		v.Fatalf("a save without a change is refused: %s", refusal)
	}
	if names := changedFiles(before, v.configuration()); len(names) > 0 {
		v.Fatalf("a save without a change has changed %v", names)
	}
	changed, cleared, refusals := map[string]bool{}, map[string]string{}, []string{}
	for _, one := range alternatives {
		if changed[one.Name] || withConsequences.MatchString(one.Name) || len(changed) == fields {
			continue
		}
		refusal, isClearable := v.changesOnly(path, one, before)
		if refusal != "" {
			refusals = append(refusals, one.Name+"="+one.Value+": "+refusal)
		} else {
			changed[one.Name] = true
		}
		if isClearable {
			refusal, _ = v.changesOnly(path, alternative{Name: one.Name}, v.configuration())
			cleared[one.Name] = refusal
		}
		v.restore(before)
	}
	if len(changed) == 0 && len(refusals) > 0 {
		v.Errorf("every change is refused:\n%s", strings.Join(refusals, "\n"))
	}
	v.Logf("changed %v; emptied, with its refusal: %q; refused %q", slices.Sorted(maps.Keys(changed)), cleared, refusals)
}

// openForm returns what the form at the end of a path shows.
func (v *visitor) openForm(path []string) map[string]string {
	v.Helper()
	v.await("the form", func() bool { return v.reach(path) && v.look(path).IsEdit })
	return callExplorer[map[string]string](v, "shown")
}

// changesOnly saves a form with one change, unless that is refused. One value in one file has to
// change, and the form has to open again as it was saved. The field is clearable if it then has a value that it may lose.
func (v *visitor) changesOnly(path []string, one alternative, before map[string]string) (refusal string, isClearable bool) {
	old := v.openForm(path)[one.Name]
	callExplorer[browser.Void](v, "fill", one.Name, one.Value)
	want := callExplorer[map[string]string](v, "shown")
	refusal = callExplorer[string](v, "save")
	after := v.configuration()
	names := changedFiles(before, after)
	if refusal != "" {
		if len(names) > 0 || parserWords.MatchString(refusal) {
			v.Errorf("%v is refused with %q and has changed %v; want the user's words and no change", one, refusal, names)
		}
		return refusal, false
	}
	if len(names) != 1 {
		v.Errorf("%v has changed the files %v, want one", one, names)
		return "", false
	}
	gone, come := changedLines(before[names[0]], after[names[0]])
	if before[names[0]] != "" && !isOneValue(gone, come, old, one.Value) {
		v.Errorf("%v has changed more than its value in %s: from %q to %q", one, names[0], gone, come)
	}
	if isLineGone := one.Value == "" && len(come) == 0; isLineGone && !v.reach(path) {
		return "", false // a device has gone with its only value
	}
	got := v.openForm(path)
	for name, value := range want {
		// A list of tags or members takes in what was typed or chosen, and is empty again.
		if shown, ok := got[name]; ok && strings.TrimSpace(shown) != strings.TrimSpace(value) && (name != one.Name || shown != "" || old != "") {
			v.Errorf("after %v, %s shows %q, want %q", one, name, shown, value)
		}
	}
	return "", got[one.Name] != "" && callExplorer[bool](v, "mayBeEmpty", one.Name)
}

// parserWords are those of the API's refusals that no form may show.
var parserWords = regexp.MustCompile(`invalid format|format error|regex pattern|property is|missing property|type check`)

// volatile matches the files that agents write by themselves.
var volatile = regexp.MustCompile(`^\.|^priv/(lock|inventory|last-use)|/tasks$|_status$|-state\.json$|^power$|\.tmp\.|^(local|qemu-server|lxc|openvz)$`)

// configuration returns the text of each file of the tree, the node's staged interfaces, and the notes and protection of backups.
func (v *visitor) configuration() map[string]string {
	notes, err := filepath.Glob(v.dir + "/shared/dump/*.notes")
	v.must(err)
	files := map[string]string{}
	for _, name := range append(notes, "/etc/network/interfaces.new") {
		files["../.."+name] = v.read("../.." + name)
	}
	for _, marker := range v.glob(v.dir + "/shared/dump/*.protected") {
		files["../.."+marker] = "protected" // the file is empty
	}
	v.must(fs.WalkDir(v.tree, ".", func(name string, e fs.DirEntry, err error) error {
		switch isVolatile := name != "." && volatile.MatchString(name); {
		case err != nil:
			return err
		case isVolatile && e.IsDir():
			return fs.SkipDir
		case !isVolatile && e.Type().IsRegular():
			files[name] = v.read(name)
		}
		return nil
	}))
	return files
}

func (v *visitor) restore(before map[string]string) {
	for _, name := range changedFiles(before, v.configuration()) {
		if text, existed := before[name]; existed {
			v.write(name, text)
		} else {
			v.must(os.Remove(v.tree.Path(name)))
		}
	}
}

func changedFiles(before, after map[string]string) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return before[name] == after[name] })
}

// changedLines returns what is left of two texts without the lines that both begin and end with.
func changedLines(before, after string) (gone, come []string) {
	gone, come = strings.Split(before, "\n"), strings.Split(after, "\n")
	for len(gone) > 0 && len(come) > 0 && gone[0] == come[0] {
		gone, come = gone[1:], come[1:]
	}
	for len(gone) > 0 && len(come) > 0 && gone[len(gone)-1] == come[len(come)-1] {
		gone, come = gone[:len(gone)-1], come[:len(come)-1]
	}
	return gone, come
}

var (
	word           = regexp.MustCompile(`[^\s,;:=#|]+`)
	sectionHeading = regexp.MustCompile(`^\[|^\w+: \w+$`)
)

// isOneValue reports whether a change is within one line, and there replaces one value, or adds or
// removes it with its keys. A line that is added may bring the heading of its section.
func isOneValue(gone, come []string, old, now string) bool {
	come = slices.DeleteFunc(slices.Clone(come), func(line string) bool { return len(gone) == 0 && line == "" })
	if len(gone) == 0 && len(come) == 2 && sectionHeading.MatchString(come[0]) {
		come = come[1:]
	}
	if len(gone) > 1 || len(come) > 1 {
		return false
	}
	removed, added := word.FindAllString(strings.Join(gone, ""), -1), []string{}
	for _, one := range word.FindAllString(strings.Join(come, ""), -1) {
		if i := slices.Index(removed, one); i >= 0 {
			removed = slices.Delete(removed, i, i+1)
		} else {
			added = append(added, one)
		}
	}
	length := func(value string) int { return max(1, len(word.FindAllString(value, -1))) }
	if len(removed) > 0 && len(added) > 0 {
		return len(removed) <= length(old) && len(added) <= length(now)
	}
	const keys = 2 // of the line, and within a property string
	return len(removed) <= length(old)+keys && len(added) <= length(now)+keys
}
