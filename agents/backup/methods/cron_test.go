package methods

import (
	"fmt"
	"testing"

	"etcpve/agents/kit/method"
)

func TestAJobWithAMisspeltKeyIsShownToKeepAllBackups(t *testing.T) {
	tree, _, _ := serve(t, "/:ann@pve:Jobs")
	tree.Put("jobs.cfg", "vzdump: typo\n\tschedule 1:00\n\tall 1\n\tprune-backup keep-daily=30\n\nvzdump: plain\n\tschedule 1:00\n\tall 1\n")
	d := domain{Options{Tree: tree.Mount}}
	listed, err := d.list(t.Context(), &method.Call{})
	tree.Must(err)
	shown, err := d.show(t.Context(), &method.Call{Values: map[string]string{"id": "typo"}})
	tree.Must(err)
	jobs := listed.([]method.Record)
	got := fmt.Sprint(jobs[0]["prune-backups"], jobs[1]["prune-backups"], shown.(method.Record)["prune-backups"])
	if want := "map[keep-all:1] <nil> map[keep-all:1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
