package localstorage

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/dapr/components-contrib/bindings"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/disk"
)

// draftPrefix begins the name of a file that will replace another. A crash can leave such a file.
const draftPrefix = ".dapr-draft-"

// create returns when the file and its name are on the disk.
func (d driver) create(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	path, err := securejoin.SecureJoin(d.root(), cmp.Or(req.Metadata[fileNameKey], uuid.NewString()))
	if err != nil {
		return nil, err
	}
	name, err := filepath.Rel(d.root(), path)
	if err != nil {
		return nil, err
	}
	if err := atomicfile.MakeDirectory(filepath.Dir(path), 0o777); err != nil {
		return nil, fmt.Errorf("error creating directory %s: %w", filepath.Dir(path), err)
	}
	save := d.write
	if isReplaceable(path) {
		save = d.replace
	}
	if err := save(ctx, req, name); err != nil {
		return nil, err
	}
	if err := atomicfile.SyncDirectory(filepath.Dir(path)); err != nil {
		return nil, err
	}
	data, err := json.Marshal(map[string]string{fileNameKey: name})
	return &bindings.InvokeResponse{Data: data}, err
}

// isReplaceable reports whether there is a regular file that the sidecar may overwrite.
func isReplaceable(path string) bool {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	return err == nil && f.Close() == nil
}

// write lets the library decode the data and write it to a file below the root, and syncs that file.
func (d driver) write(ctx context.Context, req *bindings.InvokeRequest, name string) error {
	if _, err := d.LocalStorage.Invoke(ctx, named(req, name)); err != nil {
		return err
	}
	path := filepath.Join(d.root(), name)
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() { // a pipe cannot be synced
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) { // another program has already taken the file
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// replace renames a draft over a file. The library would truncate the file first, so a crash or a full disk would lose
// its earlier content. A file that cannot be replaced, such as a mount point, is written in place.
func (d driver) replace(ctx context.Context, req *bindings.InvokeRequest, name string) error {
	draftName := filepath.Join(filepath.Dir(name), draftPrefix+rand.Text())
	path, draft := filepath.Join(d.root(), name), filepath.Join(d.root(), draftName)
	defer os.Remove(draft)
	err := createLike(draft, path)
	if disk.IsFull(err) {
		return err
	}
	if err != nil { // the directory is not writable
		return d.write(ctx, req, name)
	}
	if err := d.write(ctx, req, draftName); err != nil {
		return err
	}
	if atomicfile.Rename(draft, path) != nil {
		return d.write(ctx, req, name)
	}
	return nil
}

// createLike creates an empty file with the permissions of another.
func createLike(path, other string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if info, err := os.Stat(other); err == nil {
		_ = f.Chmod(info.Mode().Perm()) // some file systems have no permissions
	}
	return f.Close()
}

// delete returns when the removal is on the disk.
func (d driver) delete(ctx context.Context, req *bindings.InvokeRequest) error {
	path, err := securejoin.SecureJoin(d.root(), req.Metadata[fileNameKey])
	if err != nil {
		return err
	}
	if _, err := d.LocalStorage.Invoke(ctx, req); err != nil {
		return err
	}
	return atomicfile.SyncDirectory(filepath.Dir(path))
}

// list leaves out the drafts.
func (d driver) list(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	response, err := d.LocalStorage.Invoke(ctx, req)
	if err != nil {
		return nil, err
	}
	var paths []string
	if err := json.Unmarshal(response.Data, &paths); err != nil {
		return nil, err
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return strings.HasPrefix(filepath.Base(path), draftPrefix) })
	response.Data, err = json.Marshal(paths)
	return response, err
}
