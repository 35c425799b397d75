package image

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// This file reads a finished container image from an archive or from a registry.

// Limits of an archive. That of a release has about 160 MB in 15 files.
const (
	maxBytes = 1 << 30
	maxFiles = 1000
)

// wanted matches the files of an archive that Unpack needs, and the hash in the name of a blob.
var wanted = regexp.MustCompile(`^(?:index\.json|blobs/sha256/([0-9a-f]{64}))$`)

// Unpack returns the image in an archive that image.Save has written, after checking its
// content and that it has this program's version. The image is valid as long as the empty
// directory dir exists.
func Unpack(archive io.Reader, dir string) (v1.ImageIndex, error) {
	if err := extract(archive, dir); err != nil {
		return nil, fmt.Errorf("it is damaged, or no archive of an image: %w", err)
	}
	index, versions, err := open(dir)
	if err != nil {
		return nil, fmt.Errorf(`it is neither a release's dapr_image.tar nor a complete file of "dapr image save": %w`, err)
	}
	for _, v := range versions {
		if v != version.Version() {
			return nil, fmt.Errorf("the image has version %q, but this dapr has version %s: use the file and the dapr of one release", v, version.Version())
		}
	}
	return index, nil
}

func extract(archive io.Reader, dir string) error {
	if err := os.MkdirAll(filepath.Join(dir, "blobs", "sha256"), 0o700); err != nil {
		return err
	}
	r, left := tar.NewReader(archive), int64(maxBytes)
	for range maxFiles {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if header.Size > left {
			break
		}
		left -= header.Size
		if match := wanted.FindStringSubmatch(header.Name); match != nil {
			if err := writeChecked(filepath.Join(dir, filepath.FromSlash(header.Name)), r, match[1]); err != nil {
				return err
			}
		}
	}
	return fmt.Errorf("it has more than %d MiB or %d files", maxBytes>>20, maxFiles)
}

// writeChecked writes a file, and compares its SHA-256 with sum unless that is empty.
func writeChecked(path string, content io.Reader, sum string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	h := sha256.New()
	if _, err = io.Copy(io.MultiWriter(f, h), content); err == nil && sum != "" && sum != hex.EncodeToString(h.Sum(nil)) {
		err = fmt.Errorf("the content of the blob %s has another digest", sum)
	}
	return errors.Join(err, f.Close())
}

// open returns the first image of an OCI layout, and the version of each of its platforms.
func open(dir string) (index v1.ImageIndex, versions []string, err error) {
	top, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		return nil, nil, errors.New("it has no index.json")
	}
	all, err := children(top)
	if err != nil {
		return nil, nil, err
	}
	if index, err = top.ImageIndex(all[0].Digest); err != nil {
		return nil, nil, err
	}
	if all, err = children(index); err != nil {
		return nil, nil, err
	}
	for _, platform := range all {
		img, err := index.Image(platform.Digest)
		if err != nil {
			return nil, nil, err
		}
		config, err := img.ConfigFile()
		if err != nil {
			return nil, nil, err
		}
		versions = append(versions, config.Config.Labels["org.opencontainers.image.version"])
	}
	return index, versions, nil
}

func children(index v1.ImageIndex) ([]v1.Descriptor, error) {
	manifest, err := index.IndexManifest()
	if err != nil {
		return nil, err
	}
	if len(manifest.Manifests) == 0 {
		return nil, errors.New("it has no image")
	}
	return manifest.Manifests, nil
}

// Download copies an image with all its platforms into the empty directory dir, and returns the copy.
func Download(ctx context.Context, reference, dir string) (v1.ImageIndex, error) {
	found, err := get(ctx, reference)
	if err != nil {
		return nil, err
	}
	index, err := found.ImageIndex()
	if err != nil {
		return nil, err
	}
	copied, err := layout.Write(dir, index)
	if err != nil {
		return nil, err
	}
	return copied.ImageIndex()
}

// ErrNotFound means that a registry has responded that it does not have an image.
var ErrNotFound = errors.New("the registry does not have the image")

// ArchitecturesOf asks a registry on which processors an image runs with Linux.
func ArchitecturesOf(ctx context.Context, reference string) ([]string, error) {
	found, err := get(ctx, reference)
	if err != nil {
		return nil, err
	}
	if found.MediaType.IsIndex() {
		index, err := found.ImageIndex()
		if err != nil {
			return nil, err
		}
		return Architectures(index)
	}
	img, err := found.Image()
	if err != nil {
		return nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	return []string{config.Architecture}, nil
}

func get(ctx context.Context, reference string) (*remote.Descriptor, error) {
	ref, err := name.ParseReference(reference)
	if err != nil {
		return nil, err
	}
	found, err := remote.Get(ref, remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain),
		remote.WithUserAgent("dapr-cli/"+version.Version()), remote.WithTransport(deadpeer.InternetTransport()))
	// Without a code, the response is from another kind of server.
	if response := (*transport.Error)(nil); errors.As(err, &response) && response.StatusCode == http.StatusNotFound && len(response.Errors) > 0 {
		return nil, ErrNotFound
	}
	return found, err
}
