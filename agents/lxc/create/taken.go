package create

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"etcpve/agents/lxc/inside"
	"etcpve/agents/lxc/template"
	config "etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// takeOver adds the settings of a backup. Its volumes are made anew, as large as they
// were; paths and devices of the node that it came from are not.
func (w work) takeOver(text string, s *config.Section) error {
	old, _ := config.Parse(layout.LXC, w.VMID, text)
	said := s.Has("rootfs")
	for _, v := range config.Volumes(layout.LXC, old.Main) {
		_, _, owned := v.Storage()
		old.Main.Delete(v.Key)
		if !owned || said || v.Key != "rootfs" && !schema.IsTrue(v.Options["backup"], false) {
			continue
		}
		bytes, ok := schema.ParseSize(v.Options["size"])
		if !ok {
			return fmt.Errorf("the backup does not say how large %s was: name a rootfs", v.Key)
		}
		storage, _, _ := v.Storage()
		if id := w.Text("storage"); id != "" {
			storage = id
		}
		v.Volume = storage + ":" + strconv.FormatFloat(float64(bytes)/(1<<30), 'f', -1, 64)
		delete(v.Options, "size")
		old.Main.Set(v.Key, v.String())
	}
	for _, key := range old.Main.Keys() {
		if series, _, _ := config.Series(key); !s.Has(key) && series != "unused" && key != "parent" && key != "lock" {
			s.Set(key, old.Main.Get(key))
		}
	}
	s.Raw = old.Main.Raw
	if !s.Has("unprivileged") { // a backup that does not say is of a privileged container
		s.Set("unprivileged", "0")
	}
	if d := old.Main.Get("description"); d != "" && !s.Has("description") {
		s.Set("description", d)
	}
	return nil
}

// takeImage makes the settings of an image those of a container that consists of its
// program.
func takeImage(root *inside.Root, image *template.Image, s *config.Section) error {
	if !s.Has("entrypoint") {
		var words []string
		for _, word := range image.Command() {
			words = append(words, quoted(word))
		}
		s.Set("entrypoint", strings.Join(words, " "))
	}
	if s.Get("entrypoint") != "/sbin/init" && !s.Has("cmode") {
		s.Set("cmode", "console")
	}
	for _, key := range s.Series("net") {
		if v, err := s.Values(layout.LXC, key); err == nil && v["host-managed"] == "" { // no program in it sets addresses
			s.Set(key, s.Get(key)+",host-managed=1")
		}
	}
	s.Set("ostype", "unmanaged")
	raw := func(key, value string) {
		if value != "" {
			s.Raw = append(s.Raw, config.Raw{Key: key, Value: value})
		}
	}
	for _, v := range append(image.Config.Env, strings.Split(s.Get("env"), "\x00")...) { // the last one counts
		raw("lxc.environment.runtime", v)
	}
	s.Delete("env")
	raw("lxc.init.cwd", image.Config.WorkingDir)
	signal := image.Config.StopSignal
	if signal == "" {
		signal = "SIGTERM"
	}
	raw("lxc.signal.halt", signal)
	if image.Config.User != "" {
		uid, gid, err := who(root, image.Config.User)
		if err != nil {
			return err
		}
		raw("lxc.init.uid", uid)
		raw("lxc.init.gid", gid)
	}
	for _, text := range append([]string{s.Get("entrypoint")}, values(s.Raw)...) {
		if strings.ContainsFunc(text, unicode.IsControl) {
			return errors.New("the image has control characters in its settings")
		}
	}
	return nil
}

func values(all []config.Raw) (texts []string) {
	for _, r := range all {
		texts = append(texts, r.Value)
	}
	return texts
}

// quoted is a word as it stands in a command line.
func quoted(word string) string {
	if word != "" && !strings.ContainsAny(word, " \t\"'\\$`&|;<>()*?#~") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// who finds the numbers of "user", "user:group", or numbers.
func who(root *inside.Root, name string) (uid, gid string, err error) {
	user, group, named := strings.Cut(name, ":")
	uid, gid = user, "0"
	if line := account(root, "/etc/passwd", user); len(line) > 3 {
		uid, gid = line[2], line[3]
	}
	if named {
		gid = group
		if line := account(root, "/etc/group", group); len(line) > 2 {
			gid = line[2]
		}
	}
	for _, id := range []string{uid, gid} {
		if _, err := strconv.ParseUint(id, 10, 32); err != nil {
			return "", "", fmt.Errorf("the image begins as %q, whom it does not know", name)
		}
	}
	return uid, gid, nil
}

// account finds a name or a number in a file such as passwd(5).
func account(root *inside.Root, file, who string) []string {
	text, err := root.Read(file)
	if err != nil {
		return nil
	}
	for line := range strings.Lines(text) {
		parts := strings.Split(strings.TrimSpace(line), ":")
		if len(parts) > 2 && (parts[0] == who || parts[2] == who) {
			return parts
		}
	}
	return nil
}
