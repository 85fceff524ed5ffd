package methods

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/agents/storage/filerestore"
	"etcpve/cfs/layout/pvefs"
)

// maxListing is the size in bytes of the largest listing that is taken from the API.
const maxListing = 1 << 30

// A listedFile is an entry in the answer of filesOf.
type listedFile struct {
	Path  []byte `json:"filepath"`
	Type  string
	Size  int64
	Mtime int64
}

// ListerOf returns a lister that calls filesOf in a node's API as root. Only root can sign that ticket.
func ListerOf(tree pvefs.Tree, node string, signer endpoint.Signer) filerestore.Lister {
	return func(ctx context.Context, volume storage.Located, dir string) ([]filerestore.Entry, error) {
		api, err := endpoint.NodeAs(tree, node, method.Administrator.User, signer)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", filerestore.ErrNoLister, err)
		}
		defer api.Close()
		api.MaxReply = maxListing
		query := url.Values{"volume": {volume.ID.String()}, "filepath": {base64.StdEncoding.EncodeToString([]byte(path.Clean("/" + dir)))}}
		files, err := askForListing(ctx, api, fmt.Sprintf("nodes/%s/storage/%s/file-restore/list?%s", node, volume.Config.ID, query.Encode()))
		var entries []filerestore.Entry
		for _, f := range files {
			entries = append(entries, filerestore.Entry{Path: string(f.Path), Kind: cmp.Or(f.Type, "\x00")[0], Size: f.Size, Modified: f.Mtime})
		}
		return entries, err
	}
}

// askForListing repeats a request while the backup is still being read.
func askForListing(ctx context.Context, api *endpoint.Client, request string) (files []listedFile, err error) {
	for {
		err := api.Ask(ctx, http.MethodGet, request, nil, &files)
		refused, isRefused := errors.AsType[*endpoint.Refused](err)
		switch {
		case err == nil:
			return files, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case isRefused && refused.Reason == stillReading:
			wait.Pause(ctx, 100*time.Millisecond)
		case isRefused && refused.Code == http.StatusInternalServerError: // the method itself has failed
			return nil, errors.New(refused.Reason)
		default:
			return nil, fmt.Errorf("%w: %w", filerestore.ErrNoLister, err)
		}
	}
}
