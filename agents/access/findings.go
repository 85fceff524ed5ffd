package access

import (
	"context"
	"reflect"

	"etcpve/cfs/layout/pvefs"
)

// Findings are what the server of a realm has once said about its users. Only a right that rests on
// them ends when the server no longer says so.
type Findings struct {
	// Found has the sorted names of the users whom a directory has returned for the Search.
	Search string   `json:"search,omitempty"`
	Found  []string `json:"found,omitempty"`

	// Claimed has, for each group, the users for whom an OpenID provider has listed it.
	Claimed map[string][]string `json:"claimed,omitempty"`
}

type allFindings struct {
	Realms map[string]Findings `json:"realms"`
}

var findingsRecord = pvefs.Record[allFindings]{Name: "priv/realm-findings", Format: 1, Remedy: "delete it", OmitsNewline: true}

// ReadFindings returns those of a realm.
func ReadFindings(tree pvefs.Tree, realm string) (Findings, error) {
	all, err := findingsRecord.Read(tree)
	return all.Realms[realm], err
}

// EditFindings replaces those of a realm with what change returns. They count against no user's limits.
func EditFindings(ctx context.Context, tree pvefs.Tree, realm string, change func(Findings) Findings) error {
	return findingsRecord.Edit(pvefs.WithoutChecks(ctx), tree, func(all *allFindings) error {
		if all.Realms == nil {
			all.Realms = map[string]Findings{}
		}
		if changed := change(all.Realms[realm]); !reflect.DeepEqual(changed, all.Realms[realm]) {
			all.Realms[realm] = changed
		}
		return nil
	})
}
