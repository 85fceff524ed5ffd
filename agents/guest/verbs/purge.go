package verbs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/backupcron"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

func (j Work) read(ctx context.Context, path string) (string, error) {
	content, err := j.Read(ctx, path)
	return string(content), job.Gone(err)
}

// HighlyAvailable reports whether a guest is a resource of HA, even one to be ignored.
func (j Work) HighlyAvailable(ctx context.Context, vmid uint32) (bool, error) {
	text, err := j.read(ctx, resources.File)
	return resources.Parse(text).Named(resources.ID(j.Kind, vmid)), err
}

// purge takes a guest out of HA, of backup jobs and of replication.
func (j Work) purge(ctx context.Context) error {
	id, sid := strconv.FormatUint(uint64(j.VMID), 10), resources.ID(j.Kind, j.VMID)
	return errors.Join(
		j.revise(ctx, resources.File, func(text string) string {
			return without(text, func(s section.Section) bool { return s.ID == id })
		}),
		j.revise(ctx, "ha/rules.cfg", func(text string) string { return withoutMember(text, "resources", sid) }),
		j.revise(ctx, "jobs.cfg", func(text string) string { return jobsWithoutGuest(text, id) }),
		j.revise(ctx, backupcron.File, func(text string) string {
			return backupcron.Edit(text, func(job backupcron.Job) bool { return backupcron.RemoveGuest(job.Values, id) })
		}),
		j.revise(ctx, replications, func(text string) string {
			return without(text, func(s section.Section) bool { return replicates(s, id) })
		}),
	)
}

const replications = "replication.cfg"

// replicates reports whether a section is a job that replicates a guest: the names of
// those begin with its VMID.
func replicates(s section.Section, vmid string) bool {
	return s.Type == "local" && strings.HasPrefix(s.ID, vmid+"-")
}

// Replicated refuses to remove a guest that is replicated.
func (j Work) Replicated(ctx context.Context) error {
	text, err := j.read(ctx, replications)
	if err != nil {
		return err
	}
	for _, s := range section.ParseDocument(text, "").Sections {
		if replicates(s, strconv.FormatUint(uint64(j.VMID), 10)) {
			return job.Wording(fmt.Sprintf("There is a replication job '%s' for guest '%d' - Please remove that first.", s.ID, j.VMID))
		}
	}
	return nil
}

// without is the text of a file without the sections that match.
func without(text string, match func(section.Section) bool) string {
	d := section.ParseDocument(text, "")
	d.RemoveAll(match)
	return d.String()
}

// withoutMember removes a member from the list that a key of any section has; a
// list of which nothing is left takes its section with it.
func withoutMember(text, key, member string) string {
	d := section.ParseDocument(text, "")
	for _, s := range slices.Clone(d.Sections) {
		value, _ := s.Get(key)
		members := schema.SplitList(value)
		rest := slices.DeleteFunc(slices.Clone(members), func(m string) bool { return m == member })
		switch {
		case len(rest) == len(members):
		case len(rest) == 0:
			d.RemoveAll(func(other section.Section) bool { return other.ID == s.ID })
		default:
			_ = d.Set(s.ID, key, strings.Join(rest, ",")) // the section is there
		}
	}
	return d.String()
}

// jobsWithoutGuest takes a guest out of the selections of jobs.cfg, so that a later guest with
// its VMID is neither included nor excluded by accident.
func jobsWithoutGuest(text, vmid string) string {
	d := section.ParseDocument(text, "")
	for _, s := range slices.Clone(d.Sections) {
		keys := []string{"vmid", "exclude", "all", "pool"}
		job := map[string][]string{}
		for _, key := range keys {
			job[key] = s.All(key)
		}
		if !backupcron.RemoveGuest(job, vmid) {
			d.RemoveAll(func(other section.Section) bool { return other.ID == s.ID })
			continue
		}
		for _, key := range keys {
			if !slices.Equal(job[key], s.All(key)) {
				_ = d.Set(s.ID, key, job[key]...) // the section is there
			}
		}
	}
	return d.String()
}
