// Package localstorage is the binary store that keeps its files in a directory, which several sidecars may share.
//
// A file's path is the hash of its name. So no name leaves the directory, and none depends on how a file system treats
// case, Unicode, long names or reserved ones. docs/contributing/storage-formats.md has the layout. The driver also serves the
// plain files that Dapr's driver has left in the directory.
package localstorage

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/dapr/components-contrib/metadata"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/disk"
)

const defaultMaxSize = 1 << 40

// formatDirectory is the directory of this version of the format, below rootPath.
const formatDirectory = "v1"

type settings struct {
	RootPath string `mapstructure:"rootPath"`
}

type store struct {
	log *slog.Logger
	// base is rootPath, root is formatDirectory in it, and uploads is in root.
	base, root, uploads string
	plain               plainFiles
}

// New returns a driver.
func New(log *slog.Logger) binarystore.Driver { return &store{log: log} }

// Init implements binarystore.Driver. It creates nothing.
func (s *store) Init(ctx context.Context, md metadata.Base) error {
	var c settings
	if err := kitmetadata.DecodeMetadata(md.Properties, &c); err != nil {
		return err
	}
	if c.RootPath == "" {
		return errors.New("rootPath is missing: name the directory for the files")
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	root, err := filepath.Abs(c.RootPath)
	if err != nil {
		return fmt.Errorf("rootPath: %w", err)
	}
	if info, err := os.Stat(root); err == nil && !info.IsDir() {
		return fmt.Errorf("rootPath %s is a file: name a directory", root)
	}
	if system := systemDirectoryOf(root); system == "" {
		s.plain = plainFiles{root}
	} else {
		s.log.Warn("rootPath overlaps a system directory, so the store serves only the files that it has written itself", "rootPath", root, "directory", system)
	}
	s.base = root
	s.root = filepath.Join(root, formatDirectory)
	s.uploads = filepath.Join(s.root, "uploads")
	if err := s.removeAbandoned(); err != nil {
		s.log.Warn("cannot remove the unfinished uploads of sidecars that were killed", "error", err)
	}
	return nil
}

// GetComponentMetadata lists the settings for the catalog.
func (*store) GetComponentMetadata() metadata.MetadataMap { return binarystore.SettingsOf[settings]() }

// MaxSize implements binarystore.Driver.
func (*store) MaxSize() int64 { return defaultMaxSize }

func (s *store) path(name string) string {
	sum := sha256.Sum256([]byte(name))
	hash := hex.EncodeToString(sum[:])
	return filepath.Join(s.root, hash[:2], hash)
}

// header precedes the content, so that the directory alone tells the names of its files.
func header(name string) string { return name + "\n" }

// Set implements binarystore.Driver.
func (s *store) Set(ctx context.Context, name string, content io.Reader, overwrite bool) error {
	err := s.upload(ctx, name, content, overwrite)
	if disk.IsFull(err) {
		return fmt.Errorf("%w: %w", binarystore.ErrFull, disk.FullError(s.base))
	}
	return err
}

// Stat implements binarystore.Driver.
func (s *store) Stat(ctx context.Context, name string) (binarystore.Info, error) {
	f, err := s.Get(ctx, name, binarystore.Part{})
	if err != nil {
		return binarystore.Info{}, err
	}
	return f.Info, f.Close()
}

// Get implements binarystore.Driver.
func (s *store) Get(_ context.Context, name string, part binarystore.Part) (binarystore.File, error) {
	f, header, err := s.open(name)
	if err != nil {
		return binarystore.File{}, notFound(err)
	}
	info, err := checkHeader(f, header)
	if err != nil {
		return binarystore.File{}, errors.Join(err, f.Close())
	}
	content := part.Of(io.NewSectionReader(f, int64(len(header)), info.Size()-int64(len(header))))
	version := fmt.Sprintf("%d %d", info.ModTime().UnixNano(), info.Size())
	return binarystore.File{ReadCloser: section{content, f}, Info: binarystore.Info{Size: content.Size(), Version: version}}, nil
}

// section reads a part of a file, and closes the file.
type section struct {
	io.Reader
	io.Closer
}

// open returns a file, and the header that it must have.
func (s *store) open(name string) (*os.File, string, error) {
	if f, err := os.Open(s.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return f, header(name), err
	}
	if f, err := s.plain.open(name); !errors.Is(err, fs.ErrNotExist) {
		return f, "", err
	}
	f, err := os.Open(s.path(name)) // an upload may have replaced the plain file between the two attempts
	return f, header(name), err
}

// checkHeader describes a file that begins with the header.
func checkHeader(f *os.File, want string) (fs.FileInfo, error) {
	got, err := io.ReadAll(io.LimitReader(f, int64(len(want))))
	if err != nil {
		return nil, err
	}
	if string(got) != want {
		return nil, fmt.Errorf("%s is damaged, because its first line is not the file's name: write the file again", f.Name())
	}
	return f.Stat()
}

// Delete implements binarystore.Driver. It removes a plain file first, so that a crash cannot uncover its older content.
func (s *store) Delete(_ context.Context, name string) error {
	plainErr := s.plain.remove(name)
	if plainErr != nil && !errors.Is(plainErr, fs.ErrNotExist) {
		return plainErr
	}
	path := s.path(name)
	err := atomicfile.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return notFound(plainErr)
	}
	if err != nil {
		return err
	}
	return atomicfile.SyncDirectory(filepath.Dir(path))
}

func notFound(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return binarystore.ErrNotFound
	}
	return err
}

// Empty removes all files, for a reset of "dapr test".
func (s *store) Empty() error { return os.RemoveAll(s.root) }

// Close implements binarystore.Driver.
func (*store) Close() error { return nil }
