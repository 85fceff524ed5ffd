package transaction

import (
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/tree"
)

// reapplySDN makes the nodes follow a staged rollback of SDN files, if these were applied after
// the transaction with that record.
func (s *Store) reapplySDN(stage *staging, record tree.Entry) error {
	running, exists := stage.Lookup(sdn.RunningFile)
	if !exists || running.Version <= record.Version {
		return nil
	}
	content, err := sdn.Reapplied(view.New(s.Tree.FS()), view.New(stage.Tree.FS()))
	if content == nil {
		return err
	}
	return stage.apply([]edit{{Path: sdn.RunningFile, Old: running.Data, New: content}})
}
