package apply

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"etcpve/agents/kit/tx"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// RollBack undoes the saved changes that are not applied, in one transaction. Sections without
// changes keep their text and comments. It must run within WithToken.
func RollBack(ctx context.Context, tree pvefs.Tree, author string) error {
	v := view.Of(tree)
	running, err := sdn.Running(v)
	if err != nil {
		return err
	}
	files, read := map[string][]byte{}, map[string][]byte{}
	for _, file := range sdn.StagedFiles {
		content, err := v.Read(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		restored, err := restore(file, string(content), running)
		if err != nil {
			return err
		}
		if restored != string(content) {
			files[file], read[file] = append([]byte{}, restored...), content
		}
	}
	if len(files) == 0 {
		return nil
	}
	_, err = tx.Commit(ctx, tree, files, tx.Options{Author: author, Method: "sdn-rollback", Message: "Roll back the pending SDN changes", Expect: read})
	return err
}

// restore returns the content of a file with the objects of the applied configuration.
func restore(file, content string, running *sdn.Config) (string, error) {
	d := section.ParseDocument(content, "")
	d.RemoveAll(func(s section.Section) bool {
		applied, _ := running.Section(file, s.ID)
		return applied.Type != s.Type && (applied.Type != "" || sdn.Definitions[file].Types[s.Type] != nil)
	})
	saved := map[string]sdn.Section{}
	for _, s := range sdn.ParseSections(file, d.String()) {
		saved[s.ID] = s
	}
	var err error
	for _, applied := range running.Sections(file) {
		now, exists := saved[applied.ID]
		if !exists {
			err = errors.Join(err, d.Add(applied.Type, applied.ID))
		}
		keys := slices.AppendSeq(slices.Collect(maps.Keys(now.Values)), maps.Keys(applied.Values))
		for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
			if !slices.Equal(now.Values[key], applied.Values[key]) {
				err = errors.Join(err, d.Set(applied.ID, key, applied.Values[key]...))
			}
		}
	}
	return d.String(), err
}
