package staged

import (
	"errors"

	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
)

// Applied is sdn.Running for callers that ask once for each network card: it parses the file again only
// when its content has changed. The caller must not change the result.
func Applied(v *view.View) (*sdn.Config, error) {
	type result struct {
		config *sdn.Config
		err    error
	}
	r, err := view.Parsed(v, sdn.RunningFile, func(text string) (r result) {
		r.config, r.err = sdn.ParseRunning(text)
		return r
	})
	return r.config, errors.Join(err, r.err)
}

// SavedVNets returns a configuration with only the saved zones and VNets, applied or not. Like Applied,
// it parses only what has changed, and the caller must not change the result.
func SavedVNets(v *view.View) (*sdn.Config, error) {
	sections := map[string][]sdn.Section{}
	for _, file := range []string{sdn.ZonesFile, sdn.VNetsFile} {
		parsed, err := view.Parsed(v, file, func(text string) []sdn.Section { return sdn.ParseSections(file, text) })
		if err != nil {
			return nil, err
		}
		sections[file] = parsed
	}
	return sdn.NewConfig(sections), nil
}
