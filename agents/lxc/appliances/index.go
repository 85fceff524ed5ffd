// Package appliances lists and downloads container templates.
//
// aplinfo.cfg names the sources: local directories or HTTP servers with an index. A server's index
// must be signed by a key of the source's keyring, and a template must match the checksum in an
// index. Without that file there is a default source. None is contacted until somebody asks for an
// update or a template.
package appliances

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/format/aplinfo"
	"etcpve/cfs/layout/pvefs"
)

// An Appliance is a template that can be downloaded.
type Appliance struct {
	Package, Version, Type, OS, Section, Architecture string
	Location                                          string // a URL, or a path below the source
	MD5, SHA512                                       string
	Maintainer, Infopage, ManageURL                   string
	Headline, Description                             string
	Source                                            string
}

// Name is the file that the template becomes.
func (a Appliance) Name() string {
	if a.Location != "" {
		return path.Base(a.Location)
	}
	return fmt.Sprintf("%s-%s_%s_%s.tar.gz", a.OS, a.Package, a.Version, cmp.Or(a.Architecture, "amd64"))
}

// notice is a package that is no template but a message to users.
const notice = "pve-web-news"

// Parse reads an index: paragraphs as in a control file of Debian's.
func Parse(text, source string) (all []Appliance, err error) {
	for n, paragraph := range paragraphs(text) {
		a := Appliance{
			Package: paragraph["package"], Version: paragraph["version"], Type: paragraph["type"], OS: paragraph["os"], Section: cmp.Or(paragraph["section"], "system"),
			Architecture: cmp.Or(paragraph["architecture"], "amd64"), Location: paragraph["location"], MD5: paragraph["md5sum"], SHA512: paragraph["sha512sum"],
			Maintainer: paragraph["maintainer"], Infopage: paragraph["infopage"], ManageURL: paragraph["manageurl"], Source: source,
		}
		a.Headline, a.Description, _ = strings.Cut(paragraph["description"], "\n")
		if a.Package == notice {
			continue
		}
		for _, field := range []struct{ name, value string }{{"Package", a.Package}, {"Version", a.Version}, {"Type", a.Type}, {"OS", a.OS}} {
			if field.value == "" {
				return nil, fmt.Errorf("%s: entry %d lacks %s", source, n+1, field.name)
			}
		}
		if a.Type != "lxc" && a.Type != "openvz" {
			return nil, fmt.Errorf("%s: entry %d is of an unknown type, %q", source, n+1, a.Type)
		}
		if name := a.Name(); name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
			return nil, fmt.Errorf("%s: entry %d has no usable name", source, n+1)
		}
		all = append(all, a)
	}
	return all, nil
}

// paragraphs are the fields, by their names in small letters. Indented lines go on with
// a field.
func paragraphs(text string) (all []map[string]string) {
	now, last := map[string]string{}, ""
	end := func() {
		if len(now) > 0 {
			all = append(all, now)
		}
		now, last = map[string]string{}, ""
	}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		switch key, value, ok := strings.Cut(line, ":"); {
		case strings.TrimSpace(line) == "":
			end()
		case strings.HasPrefix(line, "#"):
		case (line[0] == ' ' || line[0] == '\t') && last != "":
			now[last] += "\n" + strings.TrimSpace(line)
		case ok:
			last = strings.ToLower(strings.TrimSpace(key))
			now[last] = strings.TrimSpace(value)
		}
	}
	end()
	return all
}

// A Store is what this node knows of the sources.
type Store struct {
	Tree pvefs.Tree // the cluster file system
	Dir  string     // for indexes that were read; default /var/lib/pve-manager/apl-info

	Default Default // may be empty
}

// File is the list of sources, relative to the tree.
const File = aplinfo.File

// A Source has an index.
type Source = aplinfo.Source

// Sources reads the list: a line each, with the file of the keys behind the place.
func (s Store) Sources() (all []Source, err error) {
	text, err := s.Tree.ReadFile(File)
	if errors.Is(err, os.ErrNotExist) {
		return s.Default.sources(), nil
	}
	if err != nil {
		return nil, err
	}
	return aplinfo.Parse(string(text))
}

// editSources changes the list. A new list begins with the default source, which would otherwise vanish.
func (s Store) editSources(ctx context.Context, change func(text string) (string, error)) error {
	return s.Tree.Edit(ctx, File, func(text string) (string, error) {
		if _, err := s.Tree.Stat(File); errors.Is(err, os.ErrNotExist) {
			text = s.Default.text()
		}
		return change(text)
	})
}

// addSource appends a line to the list, unless the list has that source. It refuses one whose index cannot be read.
func (s Store) addSource(ctx context.Context, line string) error {
	added, err := aplinfo.Parse(line)
	if err != nil {
		return err
	}
	if _, err := s.readValidIndex(ctx, added[0]); err != nil {
		return fmt.Errorf("%s was not added: %w", added[0].Location(), err)
	}
	return s.editSources(ctx, func(text string) (string, error) {
		if all, err := aplinfo.Parse(text); err != nil || slices.Contains(all, added[0]) {
			return text, err
		}
		if text != "" && !strings.HasSuffix(text, "\n") {
			text += "\n"
		}
		return text + line + "\n", nil
	})
}

// removeSource deletes the lines of the list that have a location.
func (s Store) removeSource(ctx context.Context, location string) error {
	return s.editSources(ctx, func(text string) (string, error) {
		rest := strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(text)), func(line string) bool {
			found, _ := aplinfo.Parse(line) // a line that is no source stays
			return len(found) == 1 && found[0].Location() == strings.TrimRight(location, "/")
		}), "")
		if rest == text {
			return text, fmt.Errorf("%s is not a source of templates", location)
		}
		return rest, nil
	})
}

// Advice tells a user whose list of templates is empty how to fill it.
func (s Store) Advice() string {
	if sources, _ := s.Sources(); len(sources) > 0 {
		return "the list of templates is empty: run 'pveam update'"
	}
	return fmt.Sprintf("there is no source of templates: add a directory, or a URL and its signing key, to %s and run 'pveam update'. "+
		"'man pveam' has the line for Proxmox's templates", s.Tree.Path(File))
}

// kept is where the index of a source is once it was read.
func (s Store) kept(one Source) string {
	name := strings.Map(func(r rune) rune {
		if r == '/' || r == ':' {
			return '_'
		}
		return r
	}, one.At+"/"+one.Index)
	return filepath.Join(cmp.Or(s.Dir, "/var/lib/pve-manager/apl-info"), strings.Trim(name, "_."))
}

// List returns what the sources had when they were read last.
func (s Store) List() (all []Appliance, err error) {
	sources, err := s.Sources()
	if err != nil {
		return nil, err
	}
	for _, one := range sources {
		text, err := os.ReadFile(s.kept(one))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		has, err := Parse(string(text), one.At)
		if err != nil {
			return nil, err
		}
		all = append(all, has...)
	}
	slices.SortStableFunc(all, func(a, b Appliance) int {
		return cmp.Or(strings.Compare(a.Section, b.Section), strings.Compare(a.Name(), b.Name()))
	})
	return all, nil
}
