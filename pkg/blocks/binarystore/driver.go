package binarystore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// Drivers lists the compiled-in drivers of binary stores.
var Drivers = component.Registry[Driver]{Settings: []string{"maxSize", "prefix"}}

// Driver keeps files in one product. The Block calls its methods concurrently, with names that it has checked and that
// have the store's prefix. The methods may block, and return soon after their context has ended.
type Driver interface {
	// Init reads the settings. It is called once, before the other methods.
	Init(ctx context.Context, md metadata.Base) error
	// MaxSize is the size of the largest file in bytes, unless the component has the setting maxSize.
	MaxSize() int64
	// Set stores the content up to io.EOF. Readers see the earlier file until they see the whole new one, and any other
	// error of content leaves the earlier one. Without overwrite, an earlier file is ErrExists.
	Set(ctx context.Context, name string, content io.Reader, overwrite bool) error
	// Stat describes a file without reading it, or returns ErrNotFound.
	Stat(ctx context.Context, name string) (Info, error)
	// Get opens a part of a file, and reads no other bytes of it. It returns ErrNotFound, or may return ErrChanged if the
	// file ends before the part. ctx lasts until the caller closes the file, whose content does not change if it is replaced
	// or deleted in the meantime.
	Get(ctx context.Context, name string, part Part) (File, error)
	// Delete removes a file, or returns ErrNotFound.
	Delete(ctx context.Context, name string) error
	// List returns up to limit of the files whose names begin with prefix, in any order. The cursor is empty at first, and
	// then Next of the previous page. A page's cost does not depend on its position. A file that does not change during a
	// listing appears exactly once.
	List(ctx context.Context, prefix, cursor string, limit int) (Page, error)
	// Close is called after all other calls have ended, also if Init has failed.
	io.Closer
}

// Info describes a file, or the part of it that is open.
type Info struct {
	// Size is in bytes. It is -1 if the product does not tell it in advance.
	Size int64
	// Version is a text that changes whenever the file's content does. It is empty if the product has none.
	Version string
}

// File is the content of a stored file, or a part of it.
type File struct {
	io.ReadCloser
	Info
}

// Part selects bytes of a file. The zero value is the whole file.
type Part struct{ Offset, Length int64 }

// IsWhole reports whether the part is the zero value.
func (p Part) IsWhole() bool { return p == Part{} }

// Of returns the bytes of the part that a file has.
func (p Part) Of(file *io.SectionReader) *io.SectionReader {
	if p.IsWhole() {
		return file
	}
	return io.NewSectionReader(file, p.Offset, max(0, min(p.Length, file.Size()-p.Offset)))
}

// Page is a part of a listing.
type Page struct {
	// Files may be empty although more pages follow.
	Files []Entry `json:"files"`
	// Warnings describe what the store has, but cannot list as a file.
	Warnings []string `json:"warnings,omitempty"`
	// Next leads to the next page. It is empty on the last one.
	Next string `json:"continuationToken,omitempty"`
}

// Entry is a file in a listing.
type Entry struct {
	Name string `json:"name"`
	// Size is in bytes.
	Size int64 `json:"size"`
}

// The errors of drivers that have a status of their own. They may be wrapped.
var (
	ErrNotFound = errors.New("the file does not exist")
	ErrExists   = errors.New("the file already exists")
	ErrChanged  = errors.New("the file was replaced")
	ErrFull     = errors.New("the store is full")
	ErrName     = errors.New("invalid file name")
)

// ParseSize returns the bytes of a setting such as "16Mi", or standard if its value is empty.
func ParseSize(setting, value string, standard int64) (int64, error) {
	if value == "" {
		return standard, nil
	}
	size, err := quantity.Parse(value)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", setting, err)
	}
	if size <= 0 {
		return 0, fmt.Errorf("%s is %s: write a size above 0, such as 16Mi", setting, value)
	}
	return size, nil
}

// parseMaxSize returns 0 if the setting is empty. A size of 0 means no limit.
func parseMaxSize(value string) (int64, error) {
	if size, err := quantity.Parse(value); value != "" && err == nil && size == 0 {
		return math.MaxInt64, nil
	}
	return ParseSize("maxSize", value, 0)
}

// SettingsOf returns the fields of a driver's struct of settings, for its method GetComponentMetadata.
func SettingsOf[T any]() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[T](), &names, "binarystore") // fails only for other types than structs
	return names
}
