package workflowcheck

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// Files gives read-only access to the binary stores of an app, in which SDKs keep large payloads.
type Files struct {
	// Stores has the names of the stores, as far as they are known.
	Stores []string
	// Read returns a file of at most maxFile bytes. The error is fs.ErrNotExist if the app does not have it either.
	Read func(ctx context.Context, store, name string) ([]byte, error)
}

var errNotSaved = errors.New("it is not saved")

// FilesOfApp reads files through a sidecar of the app.
func FilesOfApp(ctx context.Context, app stores.App) Files {
	f := Files{Read: func(ctx context.Context, storeName, name string) ([]byte, error) {
		store, err := app.Store(ctx, stores.Binary, storeName)
		if err != nil {
			return nil, err
		}
		content, err := store.Download(ctx, name)
		if stores.IsNotFound(err) {
			return nil, fs.ErrNotExist
		}
		if err != nil {
			return nil, err
		}
		defer content.Close()
		return readLimited(content)
	}}
	// API lists may deny the metadata. The stores that the check's own resources declare work without it.
	all, _ := app.Stores(ctx, stores.Binary)
	for _, s := range all {
		f.Stores = append(f.Stores, s.Name)
	}
	return f
}

func readLimited(content io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(content, maxFile+1))
	if len(data) > maxFile {
		return nil, fmt.Errorf("it has more than %d MiB", maxFile>>20)
	}
	return data, err
}

// savedFiles is the directory with the saved files of one app. It has a directory for each store.
type savedFiles string

// storePrefix keeps the name of a store from being ".." or that of a device.
const storePrefix = "store-"

func savedFilesIn(dir, appID string) savedFiles {
	return savedFiles(filepath.Join(dir, "files-v1", "app-"+url.QueryEscape(appID)))
}

func (s savedFiles) path(store, name string) string {
	return filepath.Join(string(s), storePrefix+url.QueryEscape(store), fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
}

func (s savedFiles) read(_ context.Context, store, name string) ([]byte, error) {
	path := s.path(store, name)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errNotSaved
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	content, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return readLimited(content)
}

func (s savedFiles) open() (Files, error) {
	entries, err := os.ReadDir(string(s))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Files{}, err
	}
	f := Files{Read: s.read}
	for _, entry := range entries {
		escaped, isStore := strings.CutPrefix(entry.Name(), storePrefix)
		if name, err := url.QueryUnescape(escaped); isStore && err == nil {
			f.Stores = append(f.Stores, name)
		}
	}
	return f, nil
}

// SavingIn returns Files that also write what is read to a directory of saved histories, for FromFolder. Only a replay
// shows which files an instance needs, because references to payloads are a matter of the SDK.
func (f Files) SavingIn(dir, appID string) Files {
	return Files{Stores: f.Stores, Read: func(ctx context.Context, store, name string) ([]byte, error) {
		data, err := f.Read(ctx, store, name)
		if err != nil {
			return nil, err
		}
		path := savedFilesIn(dir, appID).path(store, name)
		if err = os.MkdirAll(filepath.Dir(path), 0o700); err == nil {
			err = atomicfile.WriteTemporary(path, data, 0o600)
		}
		if err != nil {
			return nil, fmt.Errorf("save it: %v", err) //nolint:errorlint // fs.ErrNotExist would mean that the app lacks the file
		}
		return data, nil
	}}
}
