package serve

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/storage/datastore"
)

// A plea is what somebody asks for: who it is, and the parameters, from the address and
// from the body.
type plea struct {
	*http.Request
	caller method.Caller
	rights method.Rights
	values url.Values
}

// uploads are the calls whose body is data, whatever type it claims: Proxmox's client sends
// some as a form.
var uploads = []string{"blob", "fixed_chunk", "dynamic_chunk", "speedtest", "upload-backup-log"}

// parameters reads those of a request. Forms and JSON mean the same.
func parameters(r *http.Request) (url.Values, error) {
	values := r.URL.Query()
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // without one, there is no body of interest
	if kind != "application/json" && kind != "application/x-www-form-urlencoded" || slices.Contains(uploads, path.Base(r.URL.Path)) {
		return values, nil
	}
	text, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxForm))
	if err != nil {
		return nil, bad("body: %w", err)
	}
	if kind != "application/json" {
		form, err := url.ParseQuery(string(text))
		for name, given := range form {
			values[name] = append(values[name], given...)
		}
		return values, err
	}
	var said map[string]json.RawMessage
	if len(text) > 0 {
		if err := json.Unmarshal(text, &said); err != nil {
			return nil, bad("body: %w", err)
		}
	}
	for name, value := range said {
		var plain string
		if json.Unmarshal(value, &plain) != nil {
			plain = string(value)
		}
		values.Set(name, plain)
	}
	return values, nil
}

// boolean reads a parameter that is true or false. One that is left out is false.
func boolean(values url.Values, name string) (bool, error) {
	switch strings.ToLower(values.Get(name)) {
	case "1", "t", "true", "yes", "on":
		return true, nil
	case "", "0", "f", "false", "no", "off":
		return false, nil
	}
	return false, bad("%s: expected true or false, got %q", name, values.Get(name))
}

// number reads a parameter that has to be a number of an amount.
func number(values url.Values, name string) (int64, error) {
	n, err := strconv.ParseInt(values.Get(name), 10, 64)
	if err != nil || n < 0 {
		return 0, bad("%s: %q is not a valid amount", name, values.Get(name))
	}
	return n, nil
}

// snapshot reads which one is meant.
func snapshot(values url.Values) (n datastore.Snapshot, err error) {
	at, err := number(values, "backup-time")
	if err != nil {
		return n, err
	}
	n = groupOf(values)
	n.Time = time.Unix(at, 0).UTC()
	if err := n.Check(); err != nil {
		return n, bad("%w", err)
	}
	return n, nil
}

// groupOf reads which group is meant.
func groupOf(values url.Values) datastore.Snapshot {
	return datastore.Snapshot{Namespace: values.Get("ns"), Type: values.Get("backup-type"), ID: values.Get("backup-id")}
}

// A refusal is an error with its status in HTTP.
type refusal struct {
	status int
	err    error
}

func (r *refusal) Error() string { return r.err.Error() }
func (r *refusal) Unwrap() error { return r.err }

func bad(format string, a ...any) error {
	return &refusal{http.StatusBadRequest, fmt.Errorf(format, a...)}
}

func forbidden(format string, a ...any) error {
	return &refusal{http.StatusForbidden, fmt.Errorf(format, a...)}
}

// status is the one by which clients tell an error from others.
func status(err error) int {
	r, isRefused := errors.AsType[*refusal](err)
	judged, isJudged := errors.AsType[*method.Refusal](err)
	switch {
	case isRefused:
		return r.status
	case isJudged:
		return judged.Status
	case errors.Is(err, fs.ErrNotExist):
		return http.StatusNotFound
	case errors.Is(err, fs.ErrPermission):
		return http.StatusForbidden
	case errors.Is(err, datastore.ErrBusy):
		return http.StatusConflict
	}
	return http.StatusBadRequest
}

// answer sends data, or a reason in plain words.
func answer(w http.ResponseWriter, data any, err error) {
	if err == nil {
		var text []byte
		if text, err = json.Marshal(struct {
			Data any `json:"data"`
		}{data}); err == nil {
			w.Header().Set("Content-Type", "application/json;charset=UTF-8")
			_, _ = w.Write(text) // whoever is gone reads nothing
			return
		}
	}
	http.Error(w, strings.TrimSpace(err.Error()), status(err))
}

// file sends the bytes of a file.
func file(w http.ResponseWriter, data raw, err error) {
	if err != nil {
		answer(w, nil, err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(data.Size(), 10))
	_, _ = io.Copy(w, data)
}
