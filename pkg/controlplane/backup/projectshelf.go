package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// keepOthers is how many backups of each kind but the nightly one stay.
const keepOthers = 3

// A shelf keeps a project's backups on its volume, and a copy of each in its object store, if it has one. Files with other
// names are never touched.
type shelf struct {
	dir string
	// keep is how many nightly backups stay.
	keep int
	// store names a binary store of the sidecar, or is "". There, the names begin with the namespace and a slash.
	store, namespace string
	sidecar          *podSidecar
}

func (s shelf) storePath() string { return "/v1.0-alpha1/binarystore/" + url.PathEscape(s.store) }

func (s shelf) pathInStore(name string) string { return s.storePath() + "/" + s.namespace + "/" + name }

// add stores what save writes, and then deletes the oldest backups. It waits for another backup, because two would end
// each other's pause of Redis.
func (s shelf) add(ctx context.Context, name string, save func(io.Writer) error) error {
	release, err := filelock.AcquireContext(ctx, filepath.Join(s.dir, ".lock"))
	if err != nil {
		return err
	}
	defer release() //nolint:errcheck // the end of the process releases it too
	// This makes room on a full volume, after the user has lowered the number.
	if err := s.prune(ctx, false, ""); err != nil {
		return err
	}
	part := filepath.Join(s.dir, unfinished)
	if err := atomicfile.RemoveUnfinished(part); err != nil {
		return err
	}
	if err := atomicfile.WriteStream(part, save, 0o600); err != nil {
		return err
	}
	if err := atomicfile.Rename(part, filepath.Join(s.dir, name)); err != nil {
		return err
	}
	if err := errors.Join(atomicfile.SyncDirectory(s.dir), s.prune(ctx, false, name)); err != nil || s.store == "" {
		return err
	}
	if err := s.upload(ctx, name); err != nil {
		return fmt.Errorf("the backup is on the volume, but not in the store %s: %w", s.store, err)
	}
	return s.prune(ctx, true, name)
}

func (s shelf) upload(ctx context.Context, name string) error {
	content, err := os.Open(filepath.Join(s.dir, name))
	if err != nil {
		return err
	}
	defer content.Close()
	info, err := content.Stat()
	if err != nil {
		return err
	}
	response, err := s.sidecar.send(ctx, http.MethodPut, s.pathInStore(name), content, info.Size())
	if err != nil {
		return err
	}
	return response.Close()
}

// prune deletes all but the newest backups of each kind, in the store or on the volume. It spares the one that was just
// made, whose name may be from a slow clock.
func (s shelf) prune(ctx context.Context, inStore bool, spared string) error {
	all := make(map[string]backupapi.Stored)
	list := s.listVolume
	if inStore {
		list = s.listStore
	}
	if err := list(ctx, all); err != nil {
		return err
	}
	room := map[backupapi.Kind]int{backupapi.Nightly: s.keep, backupapi.Manual: keepOthers, backupapi.Migration: keepOthers, backupapi.Retry: keepOthers}
	for _, b := range newestFirst(all) {
		room[b.Kind]--
		var err error
		switch {
		case room[b.Kind] >= 0 || b.Name == spared:
		case inStore:
			err = s.sidecar.call(ctx, http.MethodDelete, s.pathInStore(b.Name), nil, nil)
		default:
			err = os.Remove(filepath.Join(s.dir, b.Name))
		}
		if err != nil {
			return fmt.Errorf("delete an old backup: %w", err)
		}
	}
	return nil
}

func newestFirst(all map[string]backupapi.Stored) []backupapi.Stored {
	return slices.SortedFunc(maps.Values(all), func(a, b backupapi.Stored) int { return cmp.Compare(b.Name, a.Name) })
}

func (s shelf) list(ctx context.Context) ([]backupapi.Stored, error) {
	all := make(map[string]backupapi.Stored)
	err := errors.Join(s.listVolume(ctx, all), s.listStore(ctx, all))
	return newestFirst(all), err
}

func (s shelf) listVolume(_ context.Context, all map[string]backupapi.Stored) error {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) { // A project on the user's own servers has no volume.
		return fmt.Errorf("list the backups: %w", err)
	}
	for _, entry := range entries {
		b, isBackup := backupapi.ParseName(entry.Name())
		info, err := entry.Info()
		if isBackup && err == nil {
			b.Bytes = info.Size()
			b.OnVolume = true
			all[b.Name] = b
		}
	}
	return nil
}

func (s shelf) listStore(ctx context.Context, all map[string]backupapi.Stored) error {
	query := url.Values{"prefix": {s.namespace + "/"}}
	for more := s.store != ""; more; {
		var page struct {
			Files []struct {
				Name string
				Size int64
			}
			ContinuationToken string
		}
		if err := s.sidecar.call(ctx, http.MethodGet, s.storePath()+"?"+query.Encode(), nil, &page); err != nil {
			return fmt.Errorf("list the backups in the store %s: %w", s.store, err)
		}
		for _, object := range page.Files {
			b, isBackup := backupapi.ParseName(path.Base(object.Name))
			if isBackup && path.Dir(object.Name) == s.namespace {
				b.Bytes = object.Size
				b.OnVolume = all[b.Name].OnVolume
				b.InStore = true
				all[b.Name] = b
			}
		}
		query.Set("continuationToken", page.ContinuationToken)
		more = page.ContinuationToken != ""
	}
	return nil
}

// open returns the content of a backup.
func (s shelf) open(ctx context.Context, name string) (io.ReadCloser, error) {
	if _, isBackup := backupapi.ParseName(name); !isBackup {
		return nil, fmt.Errorf("%q is not the name of a backup", name)
	}
	content, err := os.Open(filepath.Join(s.dir, name))
	if errors.Is(err, os.ErrNotExist) && s.store != "" {
		return s.sidecar.send(ctx, http.MethodGet, s.pathInStore(name), nil, 0)
	}
	return content, err
}
