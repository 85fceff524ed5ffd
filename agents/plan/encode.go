package plan

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

const (
	compressAbove = 64 << 10 // bytes of JSON; a request to the API holds 1 MiB
	largestChange = 64 << 20 // bytes of JSON; the whole tree has less
)

// EncodeFiles returns a change as a parameter of the API: a JSON object with the text of each
// path, and null for a removed file. A large one is compressed with gzip and in base64.
func EncodeFiles(files Files) string {
	texts := make(map[string]*string, len(files))
	for path, content := range files {
		if texts[path] = nil; content != nil {
			text := string(content)
			texts[path] = &text
		}
	}
	plain, _ := json.Marshal(texts) // strings always encode
	if len(plain) <= compressAbove {
		return string(plain)
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(plain) // to memory
	_ = w.Close()
	return base64.StdEncoding.EncodeToString(packed.Bytes())
}

// DecodeFiles is the inverse of EncodeFiles.
func DecodeFiles(parameter string) (Files, error) {
	var r io.Reader = strings.NewReader(parameter)
	var err error
	if !strings.HasPrefix(strings.TrimSpace(parameter), "{") {
		r, err = gzip.NewReader(base64.NewDecoder(base64.StdEncoding, r))
	}
	var texts map[string]*string
	limited := &io.LimitedReader{R: r, N: largestChange}
	if err == nil {
		err = json.NewDecoder(limited).Decode(&texts)
	}
	if err != nil && limited.N == 0 {
		return nil, fmt.Errorf("the change is larger than the limit of %d MiB", largestChange>>20)
	}
	if err != nil {
		return nil, errors.New(`expected a JSON object such as {"storage.cfg": "TEXT", "power/100": null}`)
	}
	files := make(Files, len(texts))
	for path, text := range texts {
		if files[path] = nil; text != nil {
			files[path] = append([]byte{}, *text...)
		}
	}
	return files, nil
}
