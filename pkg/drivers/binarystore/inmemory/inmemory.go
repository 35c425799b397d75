// Package inmemory is the binary store that keeps its files in the memory of one sidecar.
package inmemory

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/dapr/components-contrib/metadata"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	defaultMaxSize      = 4 << 20
	defaultMaxTotalSize = 512 << 20
	// maxFiles limits the memory of names, which maxTotalSize does not count.
	maxFiles = 100_000
)

type settings struct {
	MaxSize      string `mapstructure:"maxSize"`
	MaxTotalSize string `mapstructure:"maxTotalSize"`
}

type store struct {
	capacity int64

	mu    sync.Mutex
	files map[string]file
	names []string // the keys of files, sorted
	used  int64    // by files and running uploads
}

// file is never changed, only replaced.
type file struct {
	data    []byte
	version string
}

// New returns a driver.
func New(*slog.Logger) binarystore.Driver { return &store{files: make(map[string]file)} }

// Init implements binarystore.Driver.
func (s *store) Init(_ context.Context, md metadata.Base) (err error) {
	var c settings
	if err := kitmetadata.DecodeMetadata(md.Properties, &c); err != nil {
		return err
	}
	// As in Dapr, this store cannot do without a limit.
	if _, err := binarystore.ParseSize("maxSize", c.MaxSize, defaultMaxSize); err != nil {
		return err
	}
	s.capacity, err = binarystore.ParseSize("maxTotalSize", c.MaxTotalSize, defaultMaxTotalSize)
	return err
}

// GetComponentMetadata lists the settings for the catalog.
func (*store) GetComponentMetadata() metadata.MetadataMap { return binarystore.SettingsOf[settings]() }

// MaxSize implements binarystore.Driver.
func (*store) MaxSize() int64 { return defaultMaxSize }

// Set implements binarystore.Driver.
func (s *store) Set(_ context.Context, name string, content io.Reader, overwrite bool) error {
	s.mu.Lock()
	err := s.refusal(name, overwrite)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	u := &upload{store: s}
	_, err = io.Copy(u, content)
	data := bytes.Clone(u.data) // without spare capacity

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		err = s.refusal(name, overwrite)
	}
	if err != nil {
		s.used -= int64(len(data))
		return err
	}
	s.used -= int64(len(s.files[name].data))
	s.files[name] = file{data, rand.Text()}
	if i, exists := slices.BinarySearch(s.names, name); !exists {
		s.names = slices.Insert(s.names, i, name)
	}
	return nil
}

// refusal returns why the name cannot be written, or nil. The caller holds mu.
func (s *store) refusal(name string, overwrite bool) error {
	_, exists := s.files[name]
	switch {
	case exists && !overwrite:
		return binarystore.ErrExists
	case !exists && len(s.files) >= maxFiles:
		return fmt.Errorf("%w: it has %d files; delete some, or use another type of store", binarystore.ErrFull, maxFiles)
	}
	return nil
}

// upload counts its bytes as used while it collects them.
type upload struct {
	store *store
	data  []byte
}

func (u *upload) Write(p []byte) (int, error) {
	if err := u.store.reserve(int64(len(p))); err != nil {
		return 0, err
	}
	u.data = append(u.data, p...)
	return len(p), nil
}

func (s *store) reserve(size int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used+size > s.capacity {
		return fmt.Errorf("%w: its files and uploads may have %s; delete files, or raise maxTotalSize", binarystore.ErrFull, quantity.Exact(s.capacity))
	}
	s.used += size
	return nil
}

// Stat implements binarystore.Driver.
func (s *store) Stat(ctx context.Context, name string) (binarystore.Info, error) {
	f, err := s.Get(ctx, name, binarystore.Part{})
	return f.Info, err
}

// Get implements binarystore.Driver.
func (s *store) Get(_ context.Context, name string, part binarystore.Part) (binarystore.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, exists := s.files[name]
	if !exists {
		return binarystore.File{}, binarystore.ErrNotFound
	}
	content := part.Of(io.NewSectionReader(bytes.NewReader(f.data), 0, int64(len(f.data))))
	return binarystore.File{ReadCloser: io.NopCloser(content), Info: binarystore.Info{Size: content.Size(), Version: f.version}}, nil
}

// Delete implements binarystore.Driver.
func (s *store) Delete(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, exists := s.files[name]
	if !exists {
		return binarystore.ErrNotFound
	}
	s.used -= int64(len(f.data))
	delete(s.files, name)
	i, _ := slices.BinarySearch(s.names, name)
	s.names = slices.Delete(s.names, i, i+1)
	return nil
}

// List implements binarystore.Driver. Its cursor is the first name of the page.
func (s *store) List(_ context.Context, prefix, cursor string, limit int) (page binarystore.Page, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, _ := slices.BinarySearch(s.names, max(prefix, cursor))
	for _, name := range s.names[first:] {
		if !strings.HasPrefix(name, prefix) {
			break
		}
		if len(page.Files) == limit {
			page.Next = name
			break
		}
		page.Files = append(page.Files, binarystore.Entry{Name: name, Size: int64(len(s.files[name].data))})
	}
	return page, nil
}

// Close implements binarystore.Driver.
func (*store) Close() error { return nil }
