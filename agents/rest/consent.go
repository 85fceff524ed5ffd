package rest

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"net/http"
	"unicode/utf8"

	"etcpve/cfs/format/datacenter"
)

// consent answers with the text that people have to accept before they log in, so it needs no
// ticket. Proxmox VE stores the text in base64; one that is not is taken as it is.
func (a *Agent) consent(w http.ResponseWriter, r *http.Request) {
	options, err := a.Tree.ReadFile(datacenter.File)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	text := datacenter.Parse(string(options)).Get("consent-text")
	if decoded, err := base64.StdEncoding.DecodeString(text); err == nil && utf8.Valid(decoded) {
		text = string(decoded)
	}
	a.answer(w, r, false, text, err)
}
