package roundrobin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/schema"
)

// colours are those of the lines of a graph, in turn.
var colours = []string{"0072b2", "d55e00", "009e73", "cc79a7", "e69f00", "56b4e9"}

// History is the sample.History of these files.
func (f *Files) History(ctx context.Context, key string, asked schema.Values) (any, error) {
	names, drawn := asked["ds"]
	first := int64(0) // time of the first row that has no hidden samples
	if since, err := strconv.ParseInt(asked[sample.Since], 10, 64); err == nil {
		first = since + spans[asked["timeframe"]].seconds
	}
	if !drawn {
		rows, err := f.Fetch(ctx, key, asked["timeframe"], asked["cf"], time.Now())
		for i, row := range rows {
			if row["time"].(int64) < first {
				rows[i] = map[string]any{"time": row["time"]}
			}
		}
		return rows, err
	}
	name, s, err := f.locate(key, asked["timeframe"])
	if err != nil {
		return nil, err
	}
	argv := []string{"rrdtool", "graph", "-", "--imgformat", "PNG", "--full-size-mode", "--width", "800", "--height", "250",
		"--border", "0", "--lower-limit", "0", "--start", strconv.FormatInt(-s.seconds*s.rows, 10)}
	form, _, _ := strings.Cut(key, "/")
	lines := slices.Compact(slices.Sorted(slices.Values(schema.SplitList(names))))
	if len(lines) == 0 {
		return nil, method.BadParameter(map[string]string{"ds": "no data source was specified"})
	}
	for i, line := range lines {
		if !slices.ContainsFunc(columns[form], func(c column) bool { return c.name == line }) {
			return nil, method.BadParameter(map[string]string{"ds": fmt.Sprintf("the statistics have no data source '%s'", line)})
		}
		argv = append(argv, fmt.Sprintf("DEF:all%s=%s:%[1]s:%[3]s", line, filepath.Base(name), cmp.Or(asked["cf"], "AVERAGE")),
			fmt.Sprintf("CDEF:%s=TIME,%d,LT,UNKN,all%[1]s,IF", line, first),
			fmt.Sprintf("LINE2:%s#%s:%[1]s", line, colours[i%len(colours)]))
	}
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("no samples of '%s' yet: they are written once a minute", key)
	}
	picture, err := f.runner().Run(ctx, host.Command{Argv: argv, Dir: filepath.Dir(name)})
	if err != nil {
		return nil, fmt.Errorf("RRD statistics: %w", err)
	}
	return method.Record{"filename": filepath.Base(name) + "_" + strings.Join(lines, "_") + ".png", "image": method.PNG(picture)}, nil
}
