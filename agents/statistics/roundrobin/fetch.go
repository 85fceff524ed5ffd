package roundrobin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/host"
)

// A span is how far back somebody looks: so many rows, of so many seconds each.
type span struct{ seconds, rows int64 }

// spans by name, as in Proxmox VE.
var spans = map[string]span{
	"hour": {60, 60}, "day": {60, 1440}, "week": {1800, 336}, "month": {1800, 1440}, "year": {21600, 1440}, "decade": {604800, 570},
}

// locate returns the file of a key and the span of a time frame.
func (f *Files) locate(key, frame string) (string, span, error) {
	s, ok := spans[frame]
	if !ok || !keyForm.MatchString(key) {
		return "", s, fmt.Errorf("there are no statistics with the time frame %s for '%s'", frame, key)
	}
	return filepath.Join(f.dir(), key), s, nil
}

// Fetch reads the last hour, day, week, month, year or decade of a file: means, or with "MAX"
// the largest values. Each row has its time; what is not known is left out. A file that
// is not there has rows with only their time, because clients divide by the number of rows.
func (f *Files) Fetch(ctx context.Context, key, frame, how string, now time.Time) ([]map[string]any, error) {
	name, s, err := f.locate(key, frame)
	if err != nil {
		return nil, err
	}
	end := now.Unix() / s.seconds * s.seconds
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		var rows []map[string]any
		for i := range s.rows {
			rows = append(rows, map[string]any{"time": end - (s.rows-1-i)*s.seconds})
		}
		return rows, nil
	}
	if how == "" {
		how = "AVERAGE"
	}
	out, err := f.runner().Run(ctx, host.Command{Argv: []string{"rrdtool", "fetch", name, how, "-r", strconv.FormatInt(s.seconds, 10),
		"-s", strconv.FormatInt(end-s.seconds*s.rows, 10), "-e", strconv.FormatInt(end-1, 10)}})
	if err != nil {
		return nil, fmt.Errorf("RRD statistics: %w", err)
	}
	return fetched(string(out)), nil
}

// fetched reads the names of the columns, and then a row each line.
func fetched(out string) []map[string]any {
	rows := []map[string]any{}
	var names []string
	for line := range strings.Lines(out) {
		at, values, ok := strings.Cut(line, ":")
		if !ok {
			names = append(names, strings.Fields(line)...)
			continue
		}
		seconds, err := strconv.ParseInt(at, 10, 64)
		if err != nil {
			continue
		}
		row := map[string]any{"time": seconds}
		for i, word := range strings.Fields(values) {
			if x, err := strconv.ParseFloat(word, 64); err == nil && x-x == 0 && i < len(names) { // neither infinite nor no number
				row[names[i]] = x
			}
		}
		rows = append(rows, row)
	}
	return rows
}
