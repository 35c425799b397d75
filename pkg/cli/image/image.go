// Package image builds Dapr's container image from the Linux programs, without a container engine, and saves it to a
// file or pushes it to a registry. It also reads a finished image from an archive or a registry.
package image

import (
	"fmt"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/hyperdapr/dapr/pkg/system/version"
)

const (
	// Repository is the image's name without registry and tag.
	Repository = "dapr"
	// DefaultRegistry is the chart's default registry.
	DefaultRegistry = "ghcr.io/" + version.Owner

	daprd        = "daprd"
	daprdAll     = "daprd-all"
	controlPlane = "controlplane"
)

// roles are symbolic links to the control plane's program. The link's name selects the
// service.
var roles = []string{"operator", "injector", "sentry", "placement", "scheduler"}

// epoch is the time stamp of all files in the image, so that the same programs always
// make an identical image.
var epoch = time.Unix(0, 0).UTC()

// Reference returns the image's full name, REGISTRY/dapr:VERSION. The registry may have
// a path, such as "registry.example.com/team". With plainHTTP the registry is accessed
// without TLS; a registry on this machine always is.
func Reference(registry string, plainHTTP bool) (name.Tag, error) {
	var options []name.Option
	if plainHTTP {
		options = append(options, name.Insecure)
	}
	where := strings.TrimSuffix(registry, "/")
	if strings.Contains(where, "://") {
		return name.Tag{}, fmt.Errorf("registry %q: give its host and path, such as registry.example.com/team, without a scheme", registry)
	}
	ref, err := name.NewTag(where+"/"+Repository+":"+version.Version(), options...)
	if err != nil {
		return name.Tag{}, fmt.Errorf("registry %q is not a host with an optional path, such as registry.example.com/team: %w", registry, err)
	}
	return ref, nil
}

// Build returns an image for all given platforms.
func Build(all []Programs) (v1.ImageIndex, error) {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	built := make(map[string]bool)
	for _, programs := range all {
		img, architecture, err := build(programs)
		if err != nil {
			return nil, err
		}
		if built[architecture] {
			return nil, fmt.Errorf("there are two sets of programs for %s: leave one out", architecture)
		}
		built[architecture] = true
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add:        img,
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: architecture}},
		})
	}
	return index, nil
}

// Architectures returns the processors that an image supports.
func Architectures(index v1.ImageIndex) ([]string, error) {
	manifest, err := index.IndexManifest()
	if err != nil {
		return nil, err
	}
	var all []string
	for _, m := range manifest.Manifests {
		if m.Platform != nil && m.Platform.OS == "linux" { // attestations have none
			all = append(all, m.Platform.Architecture)
		}
	}
	return all, nil
}

// build returns the image for one platform. Layers that rarely change come first, so
// that an upgrade transfers only the programs.
func build(programs Programs) (v1.Image, string, error) {
	contents := make(map[string][]byte)
	var architecture string
	for _, name := range []string{daprd, daprdAll, controlPlane} {
		content, processor, err := programs.read(name)
		if err != nil {
			return nil, "", err
		}
		if architecture == "" {
			architecture = processor
		}
		if processor != architecture {
			return nil, "", fmt.Errorf("%s is for %s, but %s for %s: build both for one", daprd, architecture, name, processor)
		}
		contents[name] = content
	}
	services := []entry{{path: controlPlane, mode: 0o755, content: contents[controlPlane]}}
	for _, role := range roles {
		services = append(services, entry{path: role, link: controlPlane})
	}
	licences, err := programs.licences()
	if err != nil {
		return nil, "", err
	}

	img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	for _, l := range []struct {
		name    string
		entries []entry
	}{
		{"certificate authorities, users and licences", append(baseFiles(), licences...)},
		{daprd, []entry{{path: daprd, mode: 0o755, content: contents[daprd]}}},
		{daprdAll, []entry{{path: daprdAll, mode: 0o755, content: contents[daprdAll]}}},
		{controlPlane, services},
	} {
		content, err := layer(l.entries)
		if err != nil {
			return nil, "", fmt.Errorf("pack %s: %w", l.name, err)
		}
		img, err = mutate.Append(img, mutate.Addendum{
			Layer:     content,
			MediaType: types.OCILayer,
			History:   v1.History{Created: v1.Time{Time: epoch}, CreatedBy: "dapr image", Comment: l.name},
		})
		if err != nil {
			return nil, "", err
		}
	}
	img, err = configure(img, architecture)
	return img, architecture, err
}

func configure(img v1.Image, architecture string) (v1.Image, error) {
	file, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	file = file.DeepCopy()
	file.OS, file.Architecture, file.Created = "linux", architecture, v1.Time{Time: epoch}
	file.Config = v1.Config{
		User:       fmt.Sprintf("%d:%d", nonroot, nonroot),
		WorkingDir: "/",
		Env:        []string{"PATH=/"},
		// No entrypoint: the pods' arguments start with the program.
		Cmd: []string{"/" + daprd},
		Labels: map[string]string{
			"org.opencontainers.image.title":       Repository,
			"org.opencontainers.image.description": "Dapr's sidecar and control plane",
			"org.opencontainers.image.source":      "https://github.com/" + version.Owner + "/dapr",
			"org.opencontainers.image.version":     version.Version(),
			"org.opencontainers.image.revision":    version.Commit(),
		},
	}
	return mutate.ConfigFile(img, file)
}
