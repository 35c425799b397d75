package appimage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/system/lookpath"
)

// LocalRegistry begins the names of the images that no registry has. A node that lacks one asks only itself.
const LocalRegistry = "dapr.localhost"

// Local is a cluster on this machine, which takes images without a registry.
type Local struct {
	// Title is such as "kind".
	Title string
	// load is the command for an archive, whose path follows.
	load []string
}

// LocalOf recognizes a cluster by the name that its tool gives to the context. It returns nil for any other cluster.
func LocalOf(contextName string, nodes []corev1.Node) *Local {
	if cluster, isKind := strings.CutPrefix(contextName, "kind-"); isKind {
		return &Local{"kind", []string{"kind", "load", "image-archive", "--name", cluster}}
	}
	if cluster, isK3d := strings.CutPrefix(contextName, "k3d-"); isK3d {
		return &Local{"k3d", []string{"k3d", "image", "import", "--cluster", cluster}}
	}
	if contextName == "docker-desktop" {
		return &Local{"Docker Desktop", []string{"docker", "load", "--input"}}
	}
	// The context of minikube has the name of its profile, which can be any.
	isProfile := contextName != "" && len(nodes) > 0 && nodes[0].Labels["minikube.k8s.io/name"] == contextName
	if contextName == "minikube" || isProfile {
		return &Local{"minikube", []string{"minikube", "image", "load", "--profile", contextName}}
	}
	return nil
}

// CheckLocal verifies that the program which loads images is installed.
func (b *Builder) CheckLocal() error {
	l := b.Local
	if _, _, err := lookpath.Find("", b.Env, l.load[0]); err != nil {
		return fmt.Errorf("the cluster is one of %s, but the program %s, which loads images into it, is not in PATH: install it, or give a registry with --image-registry", l.Title, l.load[0])
	}
	return nil
}

// Load gives an image of the engine to the nodes.
func (b *Builder) Load(ctx context.Context, tag name.Tag) error {
	if b.Local.load[0] == b.Engine { // the nodes use the engine's images
		return nil
	}
	return b.LoadArchive(ctx, func(file string) error { return b.run(ctx, "save", "--output", file, tag.String()) })
}

// LoadArchive gives the nodes the images that save writes into a file.
func (b *Builder) LoadArchive(ctx context.Context, save func(file string) error) error {
	dir, err := os.MkdirTemp("", "dapr-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "image.tar")
	if err := save(file); err != nil {
		return err
	}
	return b.execute(ctx, nil, b.Local.load[0], slices.Concat(b.Local.load[1:], []string{file})...)
}
