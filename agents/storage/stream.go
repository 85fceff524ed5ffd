package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// StreamFormats are the forms a volume can be exported in.
var StreamFormats = []string{"raw+size", "tar+size", "qcow2+size", "vmdk+size", "zfs", "btrfs"}

// A Stream says in which form a volume travels, and which of its states.
type Stream struct {
	Format    string // one of StreamFormats
	Snapshot  string // the state to write; "" for the present one
	Base      string // only what has changed since this snapshot
	Snapshots bool   // with all snapshots up to there
}

// Export writes a volume as a stream.
func (c Catalog) Export(ctx context.Context, text string, s Stream, to io.Writer) error {
	at, p, err := c.exporter(ctx, text, s)
	if err == nil {
		err = c.CheckNotNested(ctx, text)
	}
	if err != nil {
		return err
	}
	if err := p.Export(ctx, at.Config, at.Volume, s, to); err != nil {
		return fmt.Errorf("volume '%s': export: %w", at.ID, err)
	}
	return nil
}

// Import creates a volume from a stream and returns its ID. If its name is taken
// and rename is set, it gets another one; an incremental stream continues the
// volume that is there. Chosen may be nil; it learns the ID of a new volume before
// there is anything of it.
func (c Catalog) Import(ctx context.Context, text string, s Stream, rename bool, chosen func(ID) error, from io.Reader) (ID, error) {
	at, p, err := c.exporter(ctx, text, s)
	if err == nil {
		err = c.CheckMarker(ctx, at.Config)
	}
	if err != nil {
		return ID{}, err
	}
	if s.Base == "" {
		err := c.locked(ctx, at.Config, func(ctx context.Context) error {
			if at, err = c.vacant(ctx, at, rename); err != nil {
				return err
			}
			return c.release(at.Config, at.Plugin, func(string) error {
				if chosen == nil {
					return nil
				}
				return chosen(at.ID)
			})(at.Volume.Name)
		})
		if err != nil {
			return ID{}, err
		}
	}
	at.watchSpace(ctx, at.Volume.Name, 0)
	if err := p.Import(ctx, at.Config, at.Volume, s, from); err != nil {
		return ID{}, fmt.Errorf("volume '%s': import: %w", at.ID, err)
	}
	c.DeactivateAtEnd(ctx, at.ID.String())
	return at.ID, at.sync()
}

// Streams returns the forms in which a volume can be written, and read, given
// what else is asked of the stream.
func (c Catalog) Streams(text string, s Stream) ([]string, error) {
	at, err := c.Locate(text)
	if err != nil {
		return nil, err
	}
	p, ok := at.Plugin.(Exporter)
	if !ok {
		return nil, at.unsupported("streams")
	}
	return p.Streams(at.Config, at.Volume, s), nil
}

func (c Catalog) exporter(ctx context.Context, text string, s Stream) (at Located, p Exporter, err error) {
	if at, err = c.Locate(text); err != nil {
		return at, nil, err
	}
	p, ok := at.Plugin.(Exporter)
	if !ok {
		return at, nil, at.unsupported("streams")
	}
	if can := p.Streams(at.Config, at.Volume, s); !slices.Contains(can, s.Format) {
		return at, nil, fmt.Errorf("volume '%s': streams of format %s are %w", at.ID, s.Format, ErrUnsupported)
	}
	return at, p, c.reach(ctx, at, "")
}

// vacant refuses a volume that exists, or chooses the next free name for it.
func (c Catalog) vacant(ctx context.Context, at Located, rename bool) (Located, error) {
	if at.Volume.Content != Images || at.Volume.VMID == 0 {
		return at, errors.New("only disk images can be exported or imported as streams")
	}
	all, err := at.list(ctx, Query{Content: Images, VMID: at.Volume.VMID})
	if err != nil {
		return at, err
	}
	var files []string
	for _, i := range all {
		files = append(files, i.Name[strings.LastIndexByte(i.Name, '/')+1:])
	}
	if !slices.Contains(files, at.Volume.File) {
		return at, nil
	}
	if !rename {
		return at, fmt.Errorf("volume '%s' already exists", at.ID)
	}
	dir := at.Volume.Name[:strings.LastIndexByte(at.Volume.Name, '/')+1]
	prefix, _, _ := strings.Cut(at.Volume.File, "-")
	extension := ""
	if _, after, found := strings.CutLast(at.Volume.File, "."); found {
		extension = "." + after
	}
	file, err := FreeName(prefix, at.Volume.VMID, extension, files)
	if err != nil {
		return at, err
	}
	return c.Locate(ID{at.ID.Storage, dir + file}.String())
}

// An Offer is a volume that somebody else would send.
type Offer struct {
	File      string   // its name there, with or without an ending
	Format    string   // of its image
	Streams   []string // the forms it can be sent in, the best first
	Snapshots bool     // all its states come along
}

// Receivable picks the name that an image gets on a storage here, as a volume of a
// guest, and the form in which it is sent: the first that both sides know.
func (c Catalog) Receivable(storageID string, vmid uint32, o Offer) (id, form string, err error) {
	_, plugin, err := c.Find(storageID)
	if err != nil {
		return "", "", err
	}
	stem, _, _ := strings.CutLast(o.File, ".")
	for _, name := range []string{fmt.Sprintf("%d/%s.%s", vmid, stem, o.Format), fmt.Sprintf("%d/%s.raw", vmid, stem), stem} {
		v, err := plugin.Parse(name)
		if err != nil || v.VMID != vmid || v.Content != Images || v.Base != "" {
			continue
		}
		id := ID{Storage: storageID, Name: name}.String()
		forms, err := c.Streams(id, Stream{Snapshots: o.Snapshots})
		if err != nil {
			return "", "", err
		}
		for _, form := range o.Streams {
			if slices.Contains(forms, form) {
				return id, form, nil
			}
		}
	}
	with := map[bool]string{true: " with its snapshots"}[o.Snapshots]
	return "", "", fmt.Errorf("storage '%s' cannot take '%s'%s in any of the stream formats %s", storageID, o.File, with, strings.Join(o.Streams, ", "))
}
