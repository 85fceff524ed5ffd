// Package cloudimage finds the cloud images of distributions by names such as debian/13.
//
// The list is builtin.cfg with the changes of cloud-images.cfg. Listing contacts no server. A
// distribution replaces its image under the same URL, so the checksum is looked up for each download.
package cloudimage

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"etcpve/agents/kit/fetch"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout/pvefs"
)

//go:embed builtin.cfg
var builtin string

// An Image is an entry of the list.
type Image struct {
	Name, Comment, URL string
	Checksum           string // ALGORITHM:HEX, or the URL of a list of checksums
	IsBuiltin          bool
}

// List returns the images of a cluster, sorted by name.
func List(tree pvefs.Tree) ([]Image, error) {
	own, err := tree.ReadFile(definitions.CloudImagesFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	byName := map[string]Image{}
	for i, text := range []string{builtin, string(own)} {
		for _, s := range section.ParseDocument(text, "").Sections {
			switch s.Type {
			case "image":
				image := Image{Name: s.ID, IsBuiltin: i == 0}
				image.Comment, _ = s.Get("comment")
				image.URL, _ = s.Get("url") // the save has checked that it and the checksum are there
				image.Checksum, _ = s.Get("checksum")
				byName[s.ID] = image
			case "hidden":
				delete(byName, s.ID)
			}
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b Image) int { return strings.Compare(a.Name, b.Name) }), nil
}

// Find returns the image with a name.
func Find(tree pvefs.Tree, name string) (Image, error) {
	all, err := List(tree)
	if err != nil {
		return Image{}, err
	}
	i := slices.IndexFunc(all, func(image Image) bool { return image.Name == name })
	if i < 0 {
		return Image{}, fmt.Errorf("there is no cloud image '%s': 'pvesm cloud-image list' shows the names, and a path must start with a slash", name)
	}
	return all[i], nil
}

// CurrentChecksum returns the checksum of the file that is now at the image's URL, as ALGORITHM:HEX.
func (i Image) CurrentChecksum(ctx context.Context, tree pvefs.Tree) (string, error) {
	if pinned.MatchString(i.Checksum) {
		return strings.ToLower(i.Checksum), nil
	}
	list, err := fetch.Client{Tree: tree, OnlyHTTPS: true}.Read(ctx, i.Checksum)
	if err != nil {
		return "", fmt.Errorf("cloud image %s: read the list of checksums: %w", i.Name, err)
	}
	checksum, found := findChecksum(string(list), path.Base(i.URL))
	if !found {
		return "", fmt.Errorf("cloud image %s: %s has no SHA-256 or SHA-512 checksum for %s", i.Name, i.Checksum, path.Base(i.URL))
	}
	return checksum, nil
}
