package retrieval

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

func (im *importer) file(ctx context.Context, f stores.File) error {
	content := &fileContent{from: im.from, progress: im.progress}
	err := im.writeFile(ctx, f, content)
	switch damage := content.close(); {
	case damage != nil:
		return damage
	case stores.IsInvalid(err), stores.IsExisting(err):
		im.reject(f.Name, err)
	case err != nil:
		return fmt.Errorf("file %q: %w", f.Name, err)
	}
	return nil
}

func (im *importer) writeFile(ctx context.Context, f stores.File, content io.Reader) error {
	if !im.overwrite {
		old, err := im.store.Download(ctx, f.Name)
		if err == nil {
			defer old.Close()
			return im.compareFile(f, content, old)
		}
		if !stores.IsNotFound(err) {
			return err
		}
	}
	if err := im.store.Upload(ctx, f, content, im.overwrite); err != nil {
		return err
	}
	im.progress.add(Counts{Done: 1})
	return nil
}

// compareFile counts a file that the target has as existing, or rejects it.
func (im *importer) compareFile(f stores.File, content io.Reader, old *stores.Download) error {
	if f.Size >= 0 && old.Size >= 0 && f.Size != old.Size {
		im.reject(f.Name, differs)
		return nil
	}
	// Both are read in step, because a sidecar drops a download that stands still.
	var wanted, has bytes.Buffer
	for {
		wanted.Reset()
		has.Reset()
		if _, err := wanted.ReadFrom(io.LimitReader(content, chunkSize)); err != nil {
			return err
		}
		if _, err := has.ReadFrom(io.LimitReader(old, chunkSize)); err != nil {
			return err
		}
		switch {
		case !bytes.Equal(wanted.Bytes(), has.Bytes()):
			im.reject(f.Name, differs)
			return nil
		case wanted.Len() == 0:
			im.progress.add(Counts{Existing: 1})
			return nil
		}
	}
}

// fileContent is the body of one upload. The HTTP client can go on reading it after a failed upload, and must not get
// the bytes of the next file.
type fileContent struct {
	progress *Progress

	mu sync.Mutex
	// from is nil after close.
	from *Reader
}

func (c *fileContent) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.from == nil {
		return 0, io.ErrClosedPipe
	}
	n, err := c.from.Read(p)
	c.progress.add(Counts{FileBytes: int64(n)})
	return n, err
}

// close waits for a running Read, and returns the error of reading the export, if there was one.
func (c *fileContent) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.from.err
	c.from = nil
	return err
}
