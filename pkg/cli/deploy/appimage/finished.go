package appimage

import (
	"context"
	"path"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
)

const (
	// lookupTimeout limits the request for a manifest, since only the nodes may be able to reach the registry.
	lookupTimeout = 5 * time.Second
	// layersTimeout limits the search for a user's number in the layers.
	layersTimeout = 2 * time.Minute
)

// Finished is an image in a registry.
type Finished struct {
	Architectures []string
	User          mapping.User
}

// Inspect asks the registry about an image that the deployment does not build.
func (b *Builder) Inspect(ctx context.Context, reference string) (Finished, error) {
	ref, err := name.ParseReference(reference, b.Options()...)
	if err != nil {
		return Finished{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, layersTimeout)
	defer cancel()
	unanswered := time.AfterFunc(lookupTimeout, cancel)
	found, err := b.Client().Get(ctx, ref)
	unanswered.Stop()
	if err != nil {
		return Finished{}, err
	}
	var f Finished
	var one v1.Image
	if found.MediaType.IsIndex() {
		index, _ := found.ImageIndex() // fails only for another media type
		one, f.Architectures, err = linuxImageOf(index)
	} else {
		one, err = found.Image()
	}
	if err != nil {
		return Finished{}, err
	}
	config, err := one.ConfigFile()
	if err != nil {
		return Finished{}, err
	}
	if f.Architectures == nil {
		f.Architectures = []string{config.Architecture}
	}
	f.User, err = resolveUser(config.Config.User, func(file string) ([]byte, error) {
		files := mutate.Extract(one) // It begins with the top layer, and downloads only those that are read.
		defer files.Close()
		return fileIn(files, func(entry string) bool { return path.Clean("/"+entry) == file })
	})
	return f, err
}

// linuxImageOf returns one image of an index, since all have the same user.
func linuxImageOf(index v1.ImageIndex) (one v1.Image, architectures []string, err error) {
	manifest, err := index.IndexManifest()
	if err != nil {
		return nil, nil, err
	}
	var last v1.Hash
	for _, entry := range manifest.Manifests {
		if entry.Platform != nil && entry.Platform.OS == "linux" {
			architectures = append(architectures, entry.Platform.Architecture)
			last = entry.Digest
		}
	}
	one, err = index.Image(last)
	return one, architectures, err
}
