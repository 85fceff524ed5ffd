// Command bundle makes the pages in agents/web/dist from their sources.
//
// "make build" runs it in the checkout. It needs no Node and no network: the libraries of
// the pages are in agents/web/vendor.
package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

const room = "agents/web"

func main() {
	if err := bundle(); err != nil {
		fmt.Fprintln(os.Stderr, "bundle:", err)
		os.Exit(1)
	}
}

// bundle writes the pages anew. Those of before go last, so that a failure leaves them.
func bundle() error {
	result := api.Build(api.BuildOptions{
		EntryPoints: []string{room + "/src/main.tsx", room + "/src/style.css"},
		Outdir:      room + "/dist",
		EntryNames:  "[name]-[hash]", ChunkNames: "[name]-[hash]",
		Bundle: true, Splitting: true, Format: api.FormatESModule, Target: api.ES2022,
		MinifyWhitespace: true, MinifyIdentifiers: true, MinifySyntax: true,
		Charset:       api.CharsetUTF8,
		LegalComments: api.LegalCommentsEndOfFile,
		Tsconfig:      room + "/tsconfig.json",
		LogLevel:      api.LogLevelWarning,
	})
	if len(result.Errors) > 0 {
		return fmt.Errorf("%d errors in the pages", len(result.Errors))
	}
	index, err := os.ReadFile(room + "/src/index.html")
	if err != nil {
		return err
	}
	files := map[string][]byte{}
	for _, f := range result.OutputFiles {
		name := filepath.Base(f.Path)
		files[name] = f.Contents
		entry, _, _ := strings.Cut(name, "-")
		index = bytes.ReplaceAll(index, []byte("{"+entry+filepath.Ext(name)+"}"), []byte(name))
	}
	files["index.html"] = index
	if err := addManual(files); err != nil {
		return err
	}
	return write(files)
}

// addManual adds the sources of the man pages, and a list of them.
func addManual(files map[string][]byte) error {
	pages, err := filepath.Glob("man/*.[1-8]")
	if err != nil {
		return err
	}
	for i, page := range pages {
		pages[i] = filepath.Base(page)
		if files["manual-"+pages[i]+".txt"], err = os.ReadFile(page); err != nil {
			return err
		}
	}
	files["manual-index.txt"] = []byte(strings.Join(pages, "\n"))
	return nil
}

func write(files map[string][]byte) error {
	old, err := filepath.Glob(room + "/dist/*.gz")
	if err != nil {
		return err
	}
	for name, text := range files {
		var packed bytes.Buffer
		w, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
		if err != nil {
			return err
		}
		if _, err := w.Write(text); err != nil {
			return err
		}
		if err := w.Close(); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(room, "dist", name+".gz"), packed.Bytes(), 0o644); err != nil {
			return err
		}
	}
	for _, file := range old {
		if files[strings.TrimSuffix(filepath.Base(file), ".gz")] == nil {
			if err := os.Remove(file); err != nil {
				return err
			}
		}
	}
	return nil
}
