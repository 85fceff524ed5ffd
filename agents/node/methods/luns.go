package methods

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/view"
)

// A sanLUN is a row of "pvesm scan san-luns".
type sanLUN struct {
	WWID, DevPath, Usage string
	ByID                 string `json:"by-id"`
	Storage              string `json:"used-by-storage"`
	Process              string `json:"used-by-process"`
}

// mappedLUN returns the LUN whose multipath map a path names. Fibre Channel and SAS have no storage that
// could be the base of a volume group, so it is created on the map.
func (d domain) mappedLUN(ctx context.Context, path string) (l sanLUN, found bool, err error) {
	if !strings.HasPrefix(path, "/dev/mapper/") && !strings.HasPrefix(path, "/dev/disk/by-id/dm-uuid-mpath-") {
		return l, false, nil
	}
	return d.findLUN(ctx, path)
}

// findLUN returns the LUN or NVMe namespace that a path names.
func (d domain) findLUN(ctx context.Context, path string) (l sanLUN, found bool, err error) {
	answer, err := d.Use(ctx, "GET", "/nodes/"+d.Node+"/san/luns", &method.Call{Caller: method.Administrator, Rights: method.All{}})
	if err != nil {
		return l, false, err
	}
	var all []sanLUN
	text, err := json.Marshal(answer)
	if err := errors.Join(err, json.Unmarshal(text, &all)); err != nil {
		return l, false, err
	}
	i := slices.IndexFunc(all, func(l sanLUN) bool { return l.DevPath == path || l.ByID == path })
	if i < 0 {
		return l, false, nil
	}
	return all[i], true, nil
}

// checkEmptyLUN refuses a LUN that has data, or that a storage, a process or a guest of any node uses.
func (d domain) checkEmptyLUN(ctx context.Context, l sanLUN) error {
	b := block{Path: l.DevPath, Type: "disk"}
	d.sign(ctx, &b) // udev misses what another node has written
	if l.Usage != "unused" {
		b.FSType = cmp.Or(b.FSType, l.Usage)
	}
	if use := cmp.Or(l.Storage, l.Process, b.used(), b.PTType); use != "" {
		return fmt.Errorf("LUN %s is already in use (%s)", l.WWID, use)
	}
	return d.checkNoGuestNames(l)
}

func (d domain) checkNoGuestNames(l sanLUN) error {
	v := view.Of(d.Tree)
	guests, err := v.Guests()
	if err != nil {
		return err
	}
	for _, g := range guests {
		text, err := v.Text(g.Path())
		if err != nil {
			return err
		}
		if strings.Contains(text, l.WWID) || strings.Contains(text, l.DevPath) {
			return fmt.Errorf("LUN %s is named in %s; remove it from that guest first", l.WWID, g.Path())
		}
	}
	return nil
}
