package sentry

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// fileStore stores the key material as files in a directory.
type fileStore struct {
	dir   string
	names names
}

func (s fileStore) load(_ context.Context, complete func(material) (material, bool, error)) (material, error) {
	have, err := s.read()
	if err != nil {
		return material{}, err
	}
	m, changed, failure := complete(have)
	if failure == nil && !changed {
		return m, nil // without changes the directory may be read-only
	}
	// If parts are missing, another process may be writing them. create waits for its end.
	m, err = s.create(complete)
	if err != nil && failure != nil {
		return material{}, fmt.Errorf("directory %s: %w", s.dir, failure)
	}
	return m, err
}

// create does the same as load, but only one process at a time.
func (s fileStore) create(complete func(material) (material, bool, error)) (m material, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("write the trust bundle to %s: %w; set --issuer-credentials to a writable directory", s.dir, err)
		}
	}()
	if err := atomicfile.MakeDirectory(s.dir, 0o700); err != nil {
		return m, err
	}
	release, err := filelock.Acquire(filepath.Join(s.dir, ".lock"))
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, release()) }()
	have, err := s.read()
	if err != nil {
		return m, err
	}
	m, changed, err := complete(have)
	if err != nil || !changed {
		return m, err
	}
	return m, s.write(m)
}

func (s fileStore) read() (m material, err error) {
	for _, part := range s.parts(&m) {
		*part.data, err = textfile.Read(filepath.Join(s.dir, part.name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return m, fmt.Errorf("read the trust bundle in --issuer-credentials: %w", err)
		}
	}
	return m, nil
}

func (s fileStore) write(m material) error {
	for _, part := range s.parts(&m) {
		if len(*part.data) == 0 {
			continue
		}
		if err := atomicfile.WriteFile(filepath.Join(s.dir, part.name), *part.data, part.mode); err != nil {
			return err
		}
	}
	return nil
}

type part struct {
	name string
	data *[]byte
	mode fs.FileMode
}

// parts returns the files in the order of writing. With the anchors first, an interrupted renewal leaves a valid bundle.
func (s fileStore) parts(m *material) []part {
	return []part{
		{s.names.anchors, &m.Anchors, 0o644}, {s.names.issuer, &m.Issuer, 0o644}, {s.names.key, &m.Key, 0o600},
		{s.names.jwtKey, &m.JWTKey, 0o600}, {s.names.jwks, &m.JWKS, 0o644},
	}
}
