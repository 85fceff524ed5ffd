package arrival

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/storageid"
	"etcpve/cfs/layout"
)

// History returns the contents of up to count of a file's last versions.
type History func(path string, count int) [][]byte

// An Offer is the tree of a joining node, as it shows it to the cluster.
type Offer struct {
	// Files has the contents by path. That of a secret which stays behind in any case is replaced by withheld.
	Files map[string][]byte `json:"files"`
	// PowerTimes has the modification times of the power files, in seconds since 1970.
	PowerTimes map[string]int64 `json:"power_times"`
}

const withheld = "(withheld)\n"

// offeredSecrets are the prefixes of the private files that a guest or a storage may need.
var offeredSecrets = []string{
	"nodes/", layout.TrashDir + "/", inventoryfile.Dir + "/", attachment.ReplicationDir + "/", attachment.BaselineDir + "/",
	storageSecretsDir, cephSecretsDir, zfsKeysDir, storageid.File,
	inherited.File, inherited.RecordedFile, inherited.EarlierRulesFile, kept.Vanished.Path(""),
}

func isWithheld(name string) bool {
	if name == "pve-www.key" || path.Base(name) == "pve-ssl.key" {
		return true
	}
	return layout.IsPrivate(name) && !slices.ContainsFunc(offeredSecrets, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// NewOffer reads the tree of this node.
func NewOffer(tree fs.FS, history History) (Offer, error) {
	o := Offer{Files: map[string][]byte{}, PowerTimes: map[string]int64{}}
	err := fs.WalkDir(tree, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.IsDir() {
			return nil
		}
		content, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		switch _, isPower := layout.PowerOf(name); {
		case isWithheld(name) && len(content) > 0:
			content = []byte(withheld)
		case path.Dir(name) == inventoryfile.Dir:
			content = inventoryfile.Newest(content, history(name, inventoryfile.LookBack))
		case isPower:
			info, err := e.Info()
			if err != nil {
				return err
			}
			o.PowerTimes[name] = info.ModTime().Unix()
		}
		o.Files[name] = append([]byte{}, content...) // nil would mean that there is no file
		return nil
	})
	return o, err
}

// Pack returns the offer as compressed JSON.
func (o Offer) Pack() ([]byte, error) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if err := json.NewEncoder(w).Encode(o); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return packed.Bytes(), nil
}

// Unpack is the inverse of Pack.
func Unpack(packed []byte) (o Offer, err error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(r, 2*layout.MaxTotal)).Decode(&o)
	}
	if err != nil {
		return o, fmt.Errorf("the joining node has sent its files in an invalid form: %w", err)
	}
	for name, content := range o.Files {
		if !fs.ValidPath(name) || content == nil {
			return o, fmt.Errorf("the joining node has sent the invalid file %q", name)
		}
	}
	return o, nil
}
