// Package series tells the backups of a guest from those of earlier guests with its VMID.
//
// The backups of one guest are a series, whose name derives from the guest's identity. An archive has
// that name in a hidden file beside it. A snapshot has it in the name of a file, which any backup
// server lists. Backups by Proxmox VE and by older releases have the series "".
//
// The series of a guest that is known to be new has the time of its creation in its name instead. That
// tells which backups without a series cannot be the guest's.
package series

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/storage/datastore/manifest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Guest is the one that has a VMID now. It is zero if there is none.
type Guest struct {
	Exists bool
	Series string // "" until the guest has an identity
}

// Owns reports whether the backup of a series and a time counts as the guest's. One without a series
// does, unless it is known to be older than the guest.
func (g Guest) Owns(series string, created int64) bool {
	if series == "" {
		return created >= Start(g.Series)
	}
	return series == g.Series
}

// datedName is the form of a series with a known start: a marker that ends in the number of the form,
// seconds since 1970, and a random part. Like any series it is 32 hex digits, which older releases require.
const datedName = "0000000001%010x%12s"

func dated(created int64, id string) string {
	return fmt.Sprintf(datedName, created, ofIdentity(id)[:12])
}

func beginningNow() string { return dated(time.Now().Unix(), inventoryfile.NewID()) }

// Start returns when the guest of a series was created, in seconds since 1970, or 0 if that is unknown.
func Start(series string) (created int64) {
	if _, err := fmt.Sscanf(series, datedName, &created, new(string)); err != nil {
		return 0
	}
	return created
}

// Present returns the guest that has a VMID now.
func Present(tree pvefs.Tree, vmid uint32) (Guest, error) {
	if _, exists, err := view.Of(tree).Locate(vmid); err != nil || !exists {
		return Guest{}, err // the record of a removed guest stays for a while
	}
	r, err := inventory.Load(tree, vmid)
	return Guest{Exists: true, Series: OfRecord(r)}, err
}

// A Report answers Present for the many backups of a list. It reads the list of guests and each record
// once. Unlike Present, it does not search the history for a record that an older copy has replaced, so
// it must not decide about pruning or access.
type Report struct {
	View   *view.View
	guests map[uint32]*Guest // of each VMID in use; nil until its record is read
}

// Present returns the guest that has a VMID.
func (r *Report) Present(vmid uint32) (Guest, error) {
	if r.guests == nil {
		all, err := r.View.Guests()
		if err != nil {
			return Guest{}, err
		}
		r.guests = make(map[uint32]*Guest, len(all))
		for _, g := range all {
			r.guests[g.VMID] = nil
		}
	}
	known, exists := r.guests[vmid]
	if !exists {
		return Guest{}, nil
	}
	if known == nil {
		record, err := inventory.Read(r.View, vmid)
		if err != nil {
			return Guest{}, err
		}
		known = &Guest{Exists: true, Series: OfRecord(record)}
		r.guests[vmid] = known
	}
	return *known, nil
}

// Owner returns the VMID of the existing guest that has a series, or 0. The VMID likely is checked first.
func Owner(tree pvefs.Tree, series string, likely uint32) (uint32, error) {
	if series == "" {
		return 0, nil
	}
	v := view.Of(tree)
	guests, err := v.Guests()
	if err != nil {
		return 0, err
	}
	for _, g := range slices.Insert(guests, 0, layout.Guest{VMID: likely}) {
		r, err := inventory.Read(v, g.VMID)
		if err != nil {
			return 0, err
		}
		if OfRecord(r) == series {
			return g.VMID, nil
		}
	}
	return 0, nil
}

// OfRecord returns the series of the guest that has a record, or "" if that has no identity yet.
func OfRecord(r inventory.Record) string {
	if r.Backups.Continues != "" || r.ID() == "" {
		return r.Backups.Continues
	}
	if r.Created != 0 {
		return dated(r.Created, r.ID())
	}
	return ofIdentity(r.ID())
}

func ofIdentity(id string) string {
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%x", sum[:16])
}

// ForNewBackup returns the series of a guest, and gives the guest an identity if it has none.
func ForNewBackup(ctx context.Context, tree pvefs.Tree, vmid uint32) (string, error) {
	g, err := Present(tree, vmid)
	if err != nil || !g.Exists || g.Series != "" {
		return g.Series, err
	}
	if err := inventory.Update(ctx, tree, vmid, func(*inventory.Record) {}); err != nil {
		return "", err
	}
	g, err = Present(tree, vmid)
	return g.Series, err
}

// Begin starts the series of a guest that has just been created, so that no earlier backup counts as its own.
func Begin(ctx context.Context, tree pvefs.Tree, vmid uint32) error {
	return assign(ctx, tree, vmid, beginningNow())
}

// Adopt gives the backups without a series to a guest that was restored from the one of a time.
func Adopt(ctx context.Context, tree pvefs.Tree, vmid uint32, created int64) error {
	if g, err := Present(tree, vmid); err != nil || g.Owns("", created) {
		return err
	}
	return assign(ctx, tree, vmid, ofIdentity(inventoryfile.NewID()))
}

func assign(ctx context.Context, tree pvefs.Tree, vmid uint32, series string) error {
	return inventory.Update(ctx, tree, vmid, func(r *inventory.Record) { r.Backups.Continues = series })
}

// Continue makes a series that of a guest which was restored from one of its backups. If the series still
// has another guest, that is described in owner, and the restored guest starts a new one.
func Continue(ctx context.Context, tree pvefs.Tree, vmid uint32, series string) (owner string, err error) {
	if g, err := Present(tree, vmid); err != nil || g.Series == series {
		return "", err
	}
	if owner, err = otherOwner(view.Of(tree), vmid, series); err != nil {
		owner = fmt.Sprintf("a guest that may still exist (%s)", err)
	}
	if owner != "" {
		series = beginningNow() // not its own, which is that of any guest that it has replaced
	}
	return owner, assign(ctx, tree, vmid, series)
}

// otherOwner describes the guest of a series if that has another VMID or is in the trash, and else returns "".
func otherOwner(v *view.View, vmid uint32, series string) (string, error) {
	owners, err := recordOwners(v)
	delete(owners, inventory.Path(vmid))
	for path, owner := range owners {
		r, e := inventory.ReadFile(v, path)
		if err = errors.Join(err, e); OfRecord(r) == series {
			return owner, nil
		}
	}
	return "", err
}

// recordOwners describes the guest of each record, by the record's path.
func recordOwners(v *view.View) (map[string]string, error) {
	owners := map[string]string{}
	bin := trash.Of(v)
	deleted, err1 := bin.VMIDs()
	names, err2 := v.List(inventory.Dir)
	err := errors.Join(err1, err2)
	for _, name := range names {
		if other, ok := layout.ParseVMID(name); ok {
			owners[inventory.Path(other)] = "guest " + name
		}
	}
	for _, other := range deleted {
		entries, e := bin.Entries(other)
		err = errors.Join(err, e)
		for _, entry := range entries {
			owners[entry.InventoryPath()] = fmt.Sprintf("guest %d in the trash", other)
		}
	}
	return owners, err
}

// labelFormat is the number of the format of a label.
const labelFormat = 1

type label struct {
	Format int    `json:"format"`
	Series string `json:"series"`
}

// Label returns the content of the file that names a backup's series.
func Label(series string) []byte {
	text, _ := json.Marshal(label{labelFormat, series}) // a number and a string always encode
	return append(text, '\n')
}

// LabelPath returns the path of an archive's label. It is hidden so that no pattern for archives matches it.
func LabelPath(archive string) string {
	return filepath.Join(filepath.Dir(archive), "."+filepath.Base(archive)+".series")
}

// maxLabel is the size in bytes above which a file is not a label.
const maxLabel = 1 << 10

// OfArchive returns the series of the archive at a path.
func OfArchive(archive string) string {
	if info, err := os.Stat(LabelPath(archive)); err != nil || !info.Mode().IsRegular() || info.Size() > maxLabel {
		return ""
	}
	var l label
	if text, err := os.ReadFile(LabelPath(archive)); err != nil || json.Unmarshal(text, &l) != nil || !isValid(l.Series) {
		return ""
	}
	return l.Series
}

func isValid(series string) bool {
	return len(series) == 32 && strings.Trim(series, "0123456789abcdef") == ""
}

// BlobPrefix and a series are the name of a snapshot's label.
const BlobPrefix = "etcpve-series-"

// OfSnapshot returns the series of the snapshot that has these files.
func OfSnapshot(files []manifest.File) string {
	for _, f := range files {
		if series, ok := strings.CutPrefix(strings.TrimSuffix(f.Name, ".blob"), BlobPrefix); ok && isValid(series) {
			return series
		}
	}
	return ""
}
