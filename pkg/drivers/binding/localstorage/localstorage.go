// Package localstorage is the driver of bindings.localstorage. The component library's driver lists absolute paths, but
// takes every fileName as relative to its rootPath. This one accepts the names that it has listed. It also syncs each
// change before it acknowledges it.
package localstorage

import (
	"context"
	"maps"
	"os"
	"path/filepath"

	"github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/bindings/localstorage"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

const fileNameKey = "fileName"

// rootField is rootPath as an absolute path without links.
var rootField = unexported.Declare[string]("metadata.RootPath", unexported.MadeBy(library.NewLocalStorage))

type driver struct{ *library.LocalStorage }

// New returns a binding that is not open yet.
func New(l logger.Logger) bindings.OutputBinding {
	return driver{library.NewLocalStorage(l).(*library.LocalStorage)}
}

// Invoke implements bindings.OutputBinding.
func (d driver) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	if name, listed := relative(d.root(), req.Metadata[fileNameKey]); listed {
		req = named(req, name)
	}
	switch req.Operation {
	case bindings.CreateOperation:
		return d.create(ctx, req)
	case bindings.DeleteOperation:
		return nil, d.delete(ctx, req)
	case bindings.ListOperation:
		return d.list(ctx, req)
	default:
		return d.LocalStorage.Invoke(ctx, req)
	}
}

func (d driver) root() string { return *rootField.Of(d.LocalStorage) }

// named returns a copy of a request with another fileName.
func named(req *bindings.InvokeRequest, name string) *bindings.InvokeRequest {
	changed := *req
	changed.Metadata = make(map[string]string, len(req.Metadata)+1)
	maps.Copy(changed.Metadata, req.Metadata)
	changed.Metadata[fileNameKey] = name
	return &changed
}

// relative returns the name below root of an absolute path within root. With the root /files, Dapr and earlier releases
// have stored the name /files/a as /files/files/a. While that file exists, the name still means it.
func relative(root, path string) (name string, ok bool) {
	name, err := filepath.Rel(root, path)
	if err != nil || !filepath.IsLocal(name) {
		return "", false
	}
	if _, err := os.Lstat(filepath.Join(root, root, name)); err == nil {
		return "", false
	}
	return name, true
}
