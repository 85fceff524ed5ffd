package virtual

import (
	"bytes"
	"encoding/json"

	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/status"
)

// Audit is .audit: the whole cluster log, to which root can add entries.
type Audit struct {
	Log    *status.Log
	Record func(clusterlog.Entry) // nil drops what is written
}

// Stat describes the file. Its size is not computed, because every writer would pay for that.
func (a Audit) Stat(path string) (Info, error) {
	if path != "" {
		return Info{}, ErrNotExist
	}
	return Info{Mode: 0o600}, nil
}

// Read returns all entries, newest first.
func (a Audit) Read(string, uint32) ([]byte, error) { return a.Log.Lines(), nil }

// Write adds an entry for each line.
func (a Audit) Write(_ string, content []byte) error {
	for line := range bytes.Lines(content) {
		var e clusterlog.Entry
		if json.Unmarshal(line, &e) != nil {
			return ErrInvalid
		}
		if a.Record != nil {
			a.Record(e)
		}
	}
	return nil
}
