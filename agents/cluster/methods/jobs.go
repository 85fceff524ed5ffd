package methods

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/calendar"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
)

// jobs are what the cluster does on a schedule.
func (d domain) jobs() []method.Method {
	k := collection.Collection{Tree: d.Tree, File: "jobs.cfg", Of: definitions.Jobs, Kind: "realm-sync", ID: "id", Noun: "realm-sync job"}
	const one = " /cluster/jobs/realm-sync/{id}"
	audit, modify := method.On("/", "Sys.Audit"), method.On("/", "Sys.Modify")
	change := append(method.On("/access/realm/{realm}", "Realm.AllocateUser"), method.On("/access/groups", "User.Modify")...)
	long := schema.Keys{"id": name().Long(64)}
	return method.Table(schema.Keys{"id": name()}, []method.Method{
		{At: "GET /cluster/jobs", Text: "List the API paths for scheduled jobs.", Below: "subdir"},
		{At: "GET /cluster/jobs/schedule-analyze", Text: "List the next run times of a schedule.", Do: analyze, Keys: schema.Keys{
			"schedule":   schema.Named("pve-calendar-event").Long(128).Must().Help("The schedule, as a calendar event such as mon..fri 2:30."),
			"iterations": schema.Integer().Min(1).Max(100).Else(10).Help("Number of run times to list."),
			"starttime":  schema.Integer().Help("List run times after this time, in seconds since the Unix epoch, instead of after the current time."),
		}},
		{At: "GET /cluster/jobs/realm-sync", Text: "List the realm sync jobs, which import users and groups from a directory server on a schedule.", Do: d.ran(jobs.Scheduled(k.List(nil))), Needs: audit, Below: "id", Columns: "id realm schedule enabled last-run next-run"},
		{At: "GET" + one, Text: "Show a realm sync job.", Do: d.ran(jobs.Scheduled(k.Show)), Needs: audit},
		{At: "POST" + one, Text: "Create a realm sync job.", Do: method.Silent(k.Add), Needs: change, Keys: k.Keys(false).Without("type").With(long)},
		{At: "PUT" + one, Text: "Change a realm sync job.", Do: method.Silent(k.Set), Authorize: d.maySync(k), Keys: k.Keys(true).Without("digest").With(long)},
		{At: "DELETE" + one, Text: "Delete a realm sync job.", Do: method.Silent(k.Remove), Needs: modify},
	}...)
}

// ran says of the jobs in an answer when they ran last.
func (d domain) ran(do func(context.Context, *method.Call) (any, error)) func(context.Context, *method.Call) (any, error) {
	return method.Completed(do, func(r method.Record) {
		if last := jobs.LastRun(d.Tree, "realm-sync", fmt.Sprint(r["id"])); last > 0 {
			r["last-run"] = last
		}
	})
}

// maySync judges a change by the realm that the job has.
func (d domain) maySync(k collection.Collection) func(*method.Call) error {
	return func(c *method.Call) error {
		r, err := k.Find(c.Values["id"])
		if err != nil {
			return err
		}
		if err := c.May(method.Need{Path: fmt.Sprintf("/access/realm/%v", r["realm"]), Privileges: []string{"Realm.AllocateUser"}}); err != nil {
			return err
		}
		return c.May(method.Need{Path: "/access/groups", Privileges: []string{"User.Modify"}})
	}
}

// analyze tells when a schedule is due.
func analyze(_ context.Context, c *method.Call) (any, error) {
	e, err := calendar.Parse(c.Values["schedule"])
	if err != nil {
		return nil, method.BadParameter(map[string]string{"schedule": err.Error()})
	}
	at, count := host.Now(), 10
	if n, err := strconv.ParseInt(c.Values["starttime"], 10, 64); err == nil {
		at = time.Unix(n, 0).In(at.Location())
	}
	if n, err := strconv.Atoi(c.Values["iterations"]); err == nil {
		count = n
	}
	all := []method.Record{}
	for range count {
		next, ok := e.Next(at)
		if !ok {
			break
		}
		all, at = append(all, method.Record{"timestamp": next.Unix(), "utc": next.UTC().Format("Mon Jan _2 15:04:05 2006")}), next.In(at.Location())
	}
	if len(all) == 0 {
		return nil, &method.Refusal{Status: http.StatusInternalServerError, Text: "the schedule has no future run"}
	}
	return all, nil
}
