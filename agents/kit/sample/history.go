package sample

import (
	"context"

	"etcpve/cfs/format/schema"
)

// A History answers a method about the past samples of a key: with rows, or with a graph if
// "ds" names columns.
type History func(ctx context.Context, key string, asked schema.Values) (any, error)

// Since is set among the parameters of a History to hide the samples up to a Unix time. No
// method accepts it from a caller.
const Since = "since"

// RowKeys are the parameters that ask for rows, with further time frames than a year.
func RowKeys(frames ...string) schema.Keys {
	return schema.Keys{
		"timeframe": schema.Choice(append([]string{"hour", "day", "week", "month", "year"}, frames...)...).Must().Help("The time span to show, ending now."),
		"cf":        schema.Choice("AVERAGE", "MAX").Help("Consolidation function: show the average or the maximum of each interval."),
	}
}

// GraphKeys are the parameters that ask for a graph.
func GraphKeys(frames ...string) schema.Keys {
	return RowKeys(frames...).With(schema.Keys{"ds": schema.Named("pve-configid-list").Must().Help("The data sources to draw, by their names in rrddata.")})
}
