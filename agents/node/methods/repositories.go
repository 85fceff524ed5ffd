package methods

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// repositories are the methods about where packages come from.
func (d domain) repositories() []method.Method {
	const at = " /nodes/{node}/apt/repositories"
	digest := schema.Keys{"digest": schema.Text().Long(80).Help("Refuse the change if the current digest of the repository files differs from this one. This detects concurrent edits.")}
	modify := method.On("/nodes/{node}", "Sys.Modify")
	return []method.Method{
		{At: "GET" + at, Text: "List the APT repositories of a node.", OnNode: true, Needs: method.On("/nodes/{node}", "Sys.Audit"), Do: d.showRepositories},
		{At: "POST" + at, Text: "Enable or disable an APT repository.", OnNode: true, Needs: modify, Do: method.Silent(d.switchRepository), Keys: digest.With(schema.Keys{
			"path":    schema.Text().Must().Help("Path of the file that defines the repository."),
			"index":   schema.Integer().Must().Help("Position of the repository in that file, counted from 0."),
			"enabled": schema.Bool().Help("Enable (1) or disable (0) the repository."),
		})},
		{At: "PUT" + at, Text: "Add one of Debian's standard APT repositories, or enable it again.", OnNode: true, Needs: modify, Do: method.Silent(d.addRepository),
			Keys: digest.With(schema.Keys{"handle": schema.Text().Must().Help("The handle of the standard repository, as shown in the repository list.")})},
	}
}

// A sourceFile is a file that apt reads.
type sourceFile struct {
	path, text string
	sources    []source
	err        error
}

// paragraphs reports which form the file has.
func (f sourceFile) paragraphs() bool { return filepath.Ext(f.path) == ".sources" }

// sourceFiles reads all of them, and returns a digest of the lot.
func (d domain) sourceFiles() (all []sourceFile, digest string, err error) {
	names := []string{d.etc("apt/sources.list")}
	more, err := os.ReadDir(d.etc("apt/sources.list.d"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, "", err
	}
	for _, e := range more {
		if ext := filepath.Ext(e.Name()); ext == ".list" || ext == ".sources" {
			names = append(names, filepath.Join(d.etc("apt/sources.list.d"), e.Name()))
		}
	}
	lot := ""
	for _, name := range names {
		text, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, "", err
		}
		f := sourceFile{path: name, text: string(text)}
		f.sources, f.err = parseSources(f.text, f.paragraphs())
		all, lot = append(all, f), lot+name+"\n"+f.text
	}
	return all, fmt.Sprintf("%x", sha256.Sum256([]byte(lot))), nil
}

// A standard source is one of Debian's, which are known to work on this node.
type standard struct {
	handle, name, host, path string
	suites                   []string
}

// standards are those of a release.
func standards(release string) []standard {
	return []standard{
		{"debian", "Debian " + release, "deb.debian.org", "/debian", []string{release, release + "-updates"}},
		{"debian-security", "Debian security updates", "security.debian.org", "/debian-security", []string{release + "-security"}},
		{"debian-backports", "Newer packages for Debian " + release, "deb.debian.org", "/debian", []string{release + "-backports"}},
	}
}

// is reports whether a source has what the standard one has.
func (w standard) is(s source) bool {
	return slices.Contains(s.types, "deb") && slices.Contains(s.suites, w.suites[0]) && slices.ContainsFunc(s.uris, func(uri string) bool {
		u, err := url.Parse(uri)
		return err == nil && strings.TrimSuffix(u.Path, "/") == w.path // from any mirror
	})
}

// release is the name of the Debian that the node runs.
func (d domain) release() string {
	text, _ := os.ReadFile(d.etc("os-release")) // without it, nothing is standard
	for line := range strings.Lines(string(text)) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "VERSION_CODENAME="); ok {
			return strings.Trim(name, `"'`)
		}
	}
	return ""
}

func (d domain) showRepositories(context.Context, *method.Call) (any, error) {
	all, digest, err := d.sourceFiles()
	if err != nil {
		return nil, err
	}
	release := d.release()
	files, wrong, infos, own := []method.Record{}, []method.Record{}, []method.Record{}, []method.Record{}
	for _, f := range all {
		if f.err != nil {
			wrong = append(wrong, method.Record{"path": f.path, "error": f.err.Error()})
			continue
		}
		list := []method.Record{}
		for i, s := range f.sources {
			list = append(list, s.record(strings.TrimPrefix(filepath.Ext(f.path), ".")))
			infos = append(infos, s.infos(f.path, i, release)...)
		}
		sum := sha256.Sum256([]byte(f.text))
		numbers := make([]int, len(sum)) // bytes would be written as text
		for i, b := range sum {
			numbers[i] = int(b)
		}
		files = append(files, method.Record{"path": f.path, "file-type": strings.TrimPrefix(filepath.Ext(f.path), "."), "digest": numbers, "repositories": list})
	}
	if release != "" {
		for _, w := range standards(release) {
			r := method.Record{"handle": w.handle, "name": w.name, "description": strings.Join(w.suites, ", ") + " from " + w.host}
			if f, i := w.find(all); f != nil {
				r["status"] = method.Flag(f.sources[i].enabled)
			}
			own = append(own, r)
		}
	}
	return method.Record{"digest": digest, "files": files, "errors": wrong, "infos": infos, "standard-repos": own}, nil
}

// find returns where the source is, one in use first; nil if it is nowhere.
func (w standard) find(all []sourceFile) (in *sourceFile, index int) {
	for i := range all {
		for k, s := range all[i].sources {
			if w.is(s) && (in == nil || s.enabled && !in.sources[index].enabled) {
				in, index = &all[i], k
			}
		}
	}
	return in, index
}

// record is a source as answers have it.
func (s source) record(form string) method.Record {
	options := []method.Record{}
	for _, key := range slices.Sorted(maps.Keys(s.options)) {
		options = append(options, method.Record{"Key": key, "Values": s.options[key]})
	}
	r := method.Record{"Types": s.types, "URIs": s.uris, "Suites": s.suites, "Components": append([]string{}, s.components...), "Options": options, "Enabled": method.Flag(s.enabled), "FileType": form}
	r.Put("Comment", s.comment)
	return r
}

// infos say whose packages a source has, and when they are for another release.
func (s source) infos(path string, index int, release string) (all []method.Record) {
	say := func(kind, message string) {
		all = append(all, method.Record{"path": path, "index": index, "kind": kind, "message": message})
	}
	u, err := url.Parse(s.uris[0])
	if err != nil || !strings.HasSuffix(u.Hostname(), "debian.org") {
		say("origin", "Other")
		return all
	}
	say("origin", "Debian")
	for _, suite := range s.suites {
		if name, _, _ := strings.Cut(suite, "-"); s.enabled && release != "" && strings.TrimSuffix(name, "/updates") != release {
			say("warning", fmt.Sprintf("suite '%s' is not for Debian %s, which this node runs", suite, release))
			all[len(all)-1]["property"] = "Suites"
		}
	}
	return all
}

// changeable are the files, if they are those that the caller has seen.
func (d domain) changeable(c *method.Call) ([]sourceFile, error) {
	all, digest, err := d.sourceFiles()
	if given := c.Values["digest"]; err == nil && given != "" && given != digest {
		err = errModified
	}
	return all, err
}

func (d domain) switchRepository(_ context.Context, c *method.Call) error {
	all, err := d.changeable(c)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(f sourceFile) bool { return f.path == c.Values["path"] })
	if i < 0 {
		return method.BadParameter(map[string]string{"path": "this is not one of APT's repository files"})
	}
	if all[i].err != nil {
		return fmt.Errorf("%s: %w", all[i].path, all[i].err)
	}
	index, err := strconv.Atoi(c.Values["index"])
	if err != nil || index < 0 || index >= len(all[i].sources) {
		return method.BadParameter(map[string]string{"index": fmt.Sprintf("the file has only %d repositories", len(all[i].sources))})
	}
	if !c.Has("enabled") {
		return nil
	}
	return all[i].turn(index, c.Bool("enabled"))
}

// turn has a source used, or not.
func (f sourceFile) turn(index int, on bool) error {
	return f.replace(switched(f.text, f.sources[index], f.paragraphs(), on))
}

// savingSources keeps two calls from replacing the same version of a file.
var savingSources sync.Mutex

// replace gives the file a new text, unless it has changed since it was read.
func (f sourceFile) replace(text string) error {
	savingSources.Lock()
	defer savingSources.Unlock()
	now, err := os.ReadFile(f.path)
	if pvefs.IgnoreMissing(err) != nil {
		return err
	}
	if string(now) != f.text {
		return fmt.Errorf("%s: %w", f.path, pvefs.ErrChanged)
	}
	return statefile.Write(f.path, []byte(text), host.SharedMode(f.path))
}

func (d domain) addRepository(_ context.Context, c *method.Call) error {
	all, err := d.changeable(c)
	if err != nil {
		return err
	}
	for _, w := range standards(d.release()) {
		if w.handle != c.Values["handle"] {
			continue
		}
		if f, i := w.find(all); f != nil {
			return f.turn(i, true)
		}
		text := fmt.Sprintf("Types: deb\nURIs: http://%s%s\nSuites: %s\nComponents: main\nSigned-By: /usr/share/keyrings/debian-archive-keyring.gpg\n", w.host, w.path, strings.Join(w.suites, " "))
		return sourceFile{path: filepath.Join(d.etc("apt/sources.list.d"), w.handle+".sources")}.replace(text)
	}
	return method.BadParameter(map[string]string{"handle": "expected debian, debian-security or debian-backports"})
}
