package storage

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
)

// readActive returns the storages that an earlier agent has activated since the node booted.
// Without a readable record all storages are activated again, which is harmless.
func readActive(record string) map[string]*Config {
	var list []Config
	if text, err := os.ReadFile(record); err != nil || json.Unmarshal(text, &list) != nil {
		list = nil
	}
	active := map[string]*Config{}
	for _, c := range list {
		active[c.ID] = &c
	}
	return active
}

// saveActive writes the record. The caller holds mu.
func (a *Agent) saveActive() {
	if a.Record == "" {
		return
	}
	var list []*Config
	for _, c := range a.active {
		list = append(list, c)
	}
	text, err := json.Marshal(list)
	err = errors.Join(err, os.MkdirAll(filepath.Dir(a.Record), 0o755), os.WriteFile(a.Record+".new", text, 0o600))
	if err == nil {
		err = os.Rename(a.Record+".new", a.Record)
	}
	if err != nil {
		a.Log.Warn("cannot record the active storages", "path", a.Record, "err", err)
	}
}
