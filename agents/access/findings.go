package access

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"reflect"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
)

const (
	findingsFile   = "priv/realm-findings"
	findingsFormat = 1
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
	Format int                 `json:"format"`
	Realms map[string]Findings `json:"realms"`
}

func parseFindings(content string) (allFindings, error) {
	all := allFindings{Realms: map[string]Findings{}}
	if content == "" {
		return all, nil
	}
	if err := json.Unmarshal([]byte(content), &all); err != nil {
		return all, fmt.Errorf("%s is damaged; delete it: %w", findingsFile, err)
	}
	if all.Format > findingsFormat {
		return all, fmt.Errorf("%s was written by a newer release", findingsFile)
	}
	return all, nil
}

// ReadFindings returns those of a realm.
func ReadFindings(tree, realm string) (Findings, error) {
	content, err := view.Dir(tree).Text(findingsFile)
	if err != nil {
		return Findings{}, err
	}
	all, err := parseFindings(content)
	return all.Realms[realm], err
}

// EditFindings replaces those of a realm with what change returns. They count against no user's limits.
func EditFindings(ctx context.Context, tree, realm string, change func(Findings) Findings) error {
	path := filepath.Join(tree, findingsFile)
	if err := treefile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return draft.Edit(draft.WithoutChecks(ctx), path, 0o600, func(content string) (string, error) {
		all, err := parseFindings(content)
		if err != nil {
			return "", err
		}
		changed := change(all.Realms[realm])
		if reflect.DeepEqual(changed, all.Realms[realm]) {
			return content, nil
		}
		all.Format, all.Realms[realm] = findingsFormat, changed
		text, err := json.Marshal(all)
		return string(text), err
	})
}
