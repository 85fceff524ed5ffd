package format

import (
	"slices"
	"strings"

	"etcpve/cfs/format/backupcron"
	"etcpve/cfs/format/schema"
)

// cronKeys are the options in vzdump.cron that name objects.
var cronKeys = []key{
	{name: "vmid", to: Guest, onDelete: Remove, need: Optional},
	{name: "exclude", to: Guest, onDelete: Remove, need: Optional},
	{name: "pool", to: Pool, need: Needed},
	{name: "node", to: Node, need: Needed},
	{name: "storage", to: Storage, need: Needed},
}

func (s *scanner) cronJobs() {
	jobs, _ := backupcron.Parse(s.content)
	for _, job := range jobs {
		for _, k := range cronKeys {
			s.at.Line, s.at.Key = job.Line, k.name
			s.setting(k, span{text: strings.Join(job.Values[k.name], ",")}, removal{})
		}
	}
}

func rewriteCronJobs(content string, o Object, to string) string {
	return backupcron.Edit(content, func(job backupcron.Job) bool {
		if to == "" {
			return o.Kind != Guest || backupcron.RemoveGuest(job.Values, o.ID)
		}
		for _, k := range cronKeys {
			names := schema.SplitList(strings.Join(job.Values[k.name], ","))
			if i := slices.Index(names, o.ID); k.to == o.Kind && i >= 0 {
				names[i] = to
				job.Values[k.name] = []string{strings.Join(names, ",")}
			}
		}
		return true
	})
}
