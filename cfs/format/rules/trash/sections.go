package trash

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/backupcron"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
)

var errDeleted = errors.New("the job was deleted, or it now selects its guests differently")

// sections is the syntax of a sectioned file, in which the table of files finds the references.
type sections struct{ file string }

func (s sections) find(content string, vmid uint32) (all []Membership) {
	o := format.GuestObject(vmid)
	without, _ := format.Without(s.file, content, o)
	before, after := section.ParseDocument(content, ""), section.ParseDocument(without, "")
	for _, r := range format.Scan(s.file, content).ReferencesTo(o) {
		owner, _ := before.Section(r.Owner)
		m := Membership{File: s.file, Key: sectionKey, Owner: r.Owner}
		if r.Line != owner.Line {
			list := schema.SplitList(strings.Join(owner.All(r.Key), ","))
			i := slices.IndexFunc(list, func(item string) bool { return item == o.ID || strings.HasSuffix(item, ":"+o.ID) })
			if i < 0 {
				continue
			}
			m.Key, m.Value = r.Key, list[i]
		}
		if _, stays := after.Section(r.Owner); !stays {
			m.Text = textOf(content, owner)
		}
		all = append(all, m)
	}
	return all
}

// textOf returns the lines of a section.
func textOf(content string, s section.Section) string {
	last := s.Line
	if n := len(s.Entries); n > 0 {
		last = s.Entries[n-1].Line
	}
	return endLine(text.Join(text.Lines(content)[s.Line-1 : last]))
}

func (s sections) remove(content string, vmid uint32, m Membership) string {
	after, _ := format.WithoutMatching(s.file, content, func(r format.Reference) bool {
		return r.To == format.GuestObject(vmid) && r.Owner == m.Owner && (m.Key == sectionKey || r.Key == m.Key)
	})
	return after
}

func (s sections) add(content string, m Membership, old, now uint32) (string, error) {
	d, id := section.ParseDocument(content, ""), m.Owner
	_, definition := format.Renamed(s.file, m.Text, format.GuestObject(old), fmt.Sprint(now))
	if kept := section.ParseDocument(definition, "").Sections; len(kept) > 0 {
		id = kept[0].ID
	}
	owner, exists := d.Section(id)
	list := schema.SplitList(strings.Join(owner.All(m.Key), ","))
	switch {
	case !exists && definition != "":
		if content = endLine(content); content != "" && !strings.HasSuffix(content, "\n\n") {
			content += "\n"
		}
		return content + definition + "\n", nil
	case m.Key == sectionKey:
		return content, nil
	case !exists || !canJoin(m.Key, list, owner.All("vmid")):
		return content, errDeleted
	}
	item := strings.TrimSuffix(m.Value, fmt.Sprint(old)) + fmt.Sprint(now)
	if slices.Contains(list, item) {
		return content, nil
	}
	err := d.Set(id, m.Key, strings.Join(withMember(list, item), ","))
	return d.String(), err
}

// canJoin reports whether a job or rule still selects its guests by the list of a key.
func canJoin(key string, list, included []string) bool {
	return len(list) > 0 || key == "exclude" && len(included) == 0
}

// withMember inserts a member in front of the first larger one.
func withMember(list []string, item string) []string {
	i := slices.IndexFunc(list, func(other string) bool {
		return cmp.Or(cmp.Compare(len(other), len(item)), cmp.Compare(other, item)) > 0
	})
	if i < 0 {
		return append(list, item)
	}
	return slices.Insert(list, i, item)
}

func endLine(content string) string {
	if content != "" && !strings.HasSuffix(content, "\n") {
		return content + "\n"
	}
	return content
}

// cronLines is the syntax of vzdump.cron. Its jobs have no names: they are known by their other settings.
type cronLines struct{}

var cronLists = []string{"vmid", "exclude"}

func cronName(job backupcron.Job) string {
	job.Values = maps.Clone(job.Values)
	for _, key := range append(cronLists, "all") {
		delete(job.Values, key)
	}
	return job.String()
}

func cronList(job backupcron.Job, key string) []string {
	return schema.SplitList(strings.Join(job.Values[key], ","))
}

func (cronLines) find(content string, vmid uint32) (all []Membership) {
	jobs, _ := backupcron.Parse(content) // other lines start no backup
	for _, job := range jobs {
		for _, key := range cronLists {
			if list := cronList(job, key); slices.Contains(list, fmt.Sprint(vmid)) {
				m := Membership{File: backupcron.File, Key: key, Owner: cronName(job), Value: fmt.Sprint(vmid)}
				if key == "vmid" && len(list) == 1 {
					m.Text = job.String() + "\n"
				}
				all = append(all, m)
			}
		}
	}
	return all
}

func (cronLines) remove(content string, vmid uint32, m Membership) string {
	return backupcron.Edit(content, func(job backupcron.Job) bool {
		return cronName(job) != m.Owner || backupcron.RemoveGuest(job.Values, fmt.Sprint(vmid))
	})
}

func (cronLines) add(content string, m Membership, old, now uint32) (string, error) {
	joined := false
	content = backupcron.Edit(content, func(job backupcron.Job) bool {
		if list := cronList(job, m.Key); !joined && cronName(job) == m.Owner && canJoin(m.Key, list, job.Values["vmid"]) {
			if joined = true; !slices.Contains(list, fmt.Sprint(now)) {
				job.Values[m.Key] = []string{strings.Join(withMember(list, fmt.Sprint(now)), ",")}
			}
		}
		return true
	})
	if joined {
		return content, nil
	}
	if m.Text == "" {
		return content, errDeleted
	}
	_, line := format.Renamed(backupcron.File, m.Text, format.GuestObject(old), fmt.Sprint(now))
	return endLine(content) + line, nil
}
