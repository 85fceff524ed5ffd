package format

import (
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A ListedTree is a Tree whose directories can be listed, such as a view.
type ListedTree interface {
	Tree
	List(dir string) ([]string, error)
}

// CheckSave is Check for a save into a tree: it does not refuse the unknown parts and values that
// are there already.
func CheckSave(t ListedTree, path string, content []byte) (refused, warnings []text.Error) {
	refused, warnings = Check(path, content)
	if !HasUnknown(refused) {
		return refused, warnings
	}
	refused, kept := StockIn(t, path).Excuse(refused)
	return refused, append(warnings, kept...)
}

// HasUnknown reports whether any refusal is for an unknown part or value.
func HasUnknown(refused []text.Error) bool { return slices.ContainsFunc(refused, text.Error.IsUnknown) }

// StockOf counts the unknown parts and values that a save over a file's content may have.
func StockOf(path, content string) schema.Stock {
	if g, isGuest := layout.GuestOf(path); isGuest {
		return guest.StockOf(g.Kind, content)
	}
	refused, _ := Check(path, []byte(content))
	return schema.StockOf(refused)
}

// StockIn is StockOf for a file of a tree. The files of a new guest may be copies of any other's, or
// return from the trash, so they may have what those have. A file that cannot be read excuses nothing.
func StockIn(t ListedTree, path string) schema.Stock {
	content, _ := t.Text(path)
	stock := StockOf(path, content)
	if content != "" {
		return stock
	}
	for _, other := range possibleOriginals(t, path) {
		content, _ := t.Text(other)
		stock.Merge(StockOf(path, content))
	}
	return stock
}

// possibleOriginals returns the files of which a guest's new configuration or firewall may be a copy.
func possibleOriginals(t ListedTree, path string) []string {
	if g, isGuest := layout.GuestOf(path); isGuest {
		return slices.Concat(filesBelow(t, "nodes", "/"+g.Kind.Dir(), ".conf"), filesBelow(t, layout.TrashDir, "", ".conf"))
	}
	if _, isFirewall := layout.FirewallOf(path); isFirewall {
		return slices.Concat(filesIn(t, "firewall", ".fw"), filesBelow(t, layout.TrashDir, "", ".fw"))
	}
	return nil
}

// filesBelow returns the paths that match top/*subdir/*ending.
func filesBelow(t ListedTree, top, subdir, ending string) (paths []string) {
	dirs, _ := t.List(top)
	for _, dir := range dirs {
		paths = append(paths, filesIn(t, top+"/"+dir+subdir, ending)...)
	}
	return paths
}

func filesIn(t ListedTree, dir, ending string) (paths []string) {
	names, _ := t.List(dir)
	for _, name := range names {
		if strings.HasSuffix(name, ending) {
			paths = append(paths, dir+"/"+name)
		}
	}
	return paths
}

// withRules adds the problems that the rules between values find to the refusals of single lines. Those
// rules need readable lines, but a line with an unknown part or value may stay and must not hide them.
func withRules(refused []text.Error, rules func() []text.Error) []text.Error {
	if slices.ContainsFunc(refused, func(e text.Error) bool { return !e.IsUnknown() }) {
		return refused
	}
	return slices.Concat(refused, slices.DeleteFunc(rules(), func(problem text.Error) bool {
		return slices.ContainsFunc(refused, func(e text.Error) bool { return e.Line == problem.Line })
	}))
}
