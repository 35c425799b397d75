package retrieval

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

type exporter struct {
	store    stores.Store
	lines    *json.Encoder
	written  totals
	progress *Progress
}

// Export writes the data of a store to w. only names the indexes or collections, or has one prefix of files; without it,
// all are exported. After an error, the output lacks its last line. What a store cannot list is no error: progress names and counts that.
func Export(ctx context.Context, store stores.Store, only []string, w io.Writer, progress *Progress) error {
	out := bufio.NewWriter(w)
	e := &exporter{store: store, lines: json.NewEncoder(out), progress: progress}
	e.lines.SetEscapeHTML(false)
	if err := e.lines.Encode(header{formatName, formatVersion, store.Kind}); err != nil {
		return err
	}
	var err error
	if store.Kind == stores.Binary {
		err = e.files(ctx, strings.Join(only, ""))
	} else {
		err = e.collections(ctx, only)
	}
	if err != nil {
		return err
	}
	if err := e.write(entry{End: &e.written}); err != nil {
		return err
	}
	return out.Flush()
}

func (e *exporter) write(line entry) error {
	e.written.add(line)
	return e.lines.Encode(line)
}

func (e *exporter) collections(ctx context.Context, names []string) (err error) {
	if len(names) == 0 {
		if names, err = e.store.Collections(ctx); err != nil {
			return err
		}
	}
	// A wrong name fails before the first item, and the progress knows its end.
	var all []collection
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		c, err := e.store.Describe(ctx, name)
		if err != nil {
			return err
		}
		e.progress.add(Counts{Expected: c.Count})
		all = append(all, collection{Name: name, Settings: settingsOf(e.store.Kind, c), Dimensions: c.Dimensions, Metric: c.Metric})
	}
	for _, c := range all {
		if err := e.collection(ctx, c); err != nil {
			return fmt.Errorf("%s %q: %w", e.store.Kind.Words().Collection, c.Name, err)
		}
	}
	return nil
}

// settingsOf leaves out the properties that only describe the store. A collection of vectors has no others.
func settingsOf(kind stores.Kind, c stores.Collection) map[string]string {
	settings := maps.Clone(c.Properties)
	maps.DeleteFunc(settings, func(name, _ string) bool {
		return kind == stores.Vector || strings.HasPrefix(name, "dapr.") || name == "primaryKey"
	})
	return settings
}

func (e *exporter) collection(ctx context.Context, c collection) error {
	if err := e.write(entry{Collection: &c}); err != nil {
		return err
	}
	list := func(page stores.Page) ([]stores.Item, string, error) { return e.store.Items(ctx, c.Name, page) }
	_, err := stores.Walk("", 0, list, func(items []stores.Item) error {
		for _, item := range items {
			if e.store.Kind == stores.Search && string(item.Metadata) == "{}" { // the API has it for a document without any
				item.Metadata = nil
			}
			if err := e.write(entry{Item: &item}); err != nil {
				return err
			}
			e.progress.add(Counts{Done: 1})
		}
		return nil
	})
	return err
}

func (e *exporter) files(ctx context.Context, prefix string) error {
	chunks := bufio.NewWriterSize(chunkWriter{e}, chunkSize)
	leaveOut := func(warning string) {
		e.progress.add(Counts{Rejected: 1})
		e.progress.Warn("Not exported: %s", warning)
	}
	list := func(page stores.Page) ([]stores.File, string, error) {
		return e.store.Files(ctx, prefix, page, leaveOut)
	}
	_, err := stores.Walk("", 0, list, func(files []stores.File) error {
		for _, f := range files {
			if err := e.file(ctx, f.Name, chunks); err != nil {
				return fmt.Errorf("file %q: %w", f.Name, err)
			}
		}
		return nil
	})
	return err
}

func (e *exporter) file(ctx context.Context, name string, chunks *bufio.Writer) error {
	download, err := e.store.Download(ctx, name)
	if stores.IsNotFound(err) {
		e.progress.Warn("The file %q was deleted during the export", name)
		return nil
	}
	if err != nil {
		return err
	}
	defer download.Close()
	if err := e.write(entry{File: &stores.File{Name: name, Size: download.Size}}); err != nil {
		return err
	}
	if _, err := chunks.ReadFrom(download); err != nil {
		return err
	}
	e.progress.add(Counts{Done: 1})
	return chunks.Flush()
}

// chunkWriter writes each slice as a chunk.
type chunkWriter struct{ *exporter }

func (w chunkWriter) Write(p []byte) (int, error) {
	w.progress.add(Counts{FileBytes: int64(len(p))})
	return len(p), w.write(entry{Chunk: p})
}
