// Package appimage builds and pushes the images of a project with the user's docker or podman.
package appimage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/internal/system/lastlines"
	"github.com/hyperdapr/dapr/pkg/internal/system/lookpath"
	"github.com/hyperdapr/dapr/pkg/printable"
)

// Engines returns the programs that can build images, in the order in which they are tried.
func Engines() []string { return []string{"docker", "podman"} }

// Builder builds images for one registry.
type Builder struct {
	// Engine is one of Engines, or "" until Check has chosen one. Env is its environment.
	Engine string
	Env    []string
	// Registry is a host with an optional path. Insecure allows plain HTTP.
	Registry string
	Insecure bool
	// Architecture is that of the nodes, such as amd64, or "" for that of the engine.
	Architecture string
}

// Check finds an engine that responds, and verifies that the user may push the images. It changes nothing.
func (b *Builder) Check(ctx context.Context, images []string) error {
	if err := b.chooseEngine(ctx); err != nil {
		return err
	}
	for _, repository := range images {
		ref, err := b.reference(repository, "latest")
		if err != nil {
			return err
		}
		if err := image.CheckPush(ref); err != nil {
			return err
		}
	}
	return nil
}

func (b *Builder) chooseEngine(ctx context.Context) error {
	candidates := Engines()
	if b.Engine != "" {
		candidates = []string{b.Engine}
	}
	var failures []error
	for _, b.Engine = range candidates {
		if _, _, err := lookpath.Find("", b.Env, b.Engine); err != nil {
			continue
		}
		err := b.run(ctx, "version")
		if err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	if len(failures) > 0 {
		return printable.KeepLines(fmt.Errorf("the container engine does not respond, so start it: %w", errors.Join(failures...)))
	}
	return fmt.Errorf("the apps' images need %s: install it, or name finished images in containerImage", strings.Join(candidates, " or "))
}

var imageID = regexp.MustCompile(`^(?:sha256:)?([0-9a-f]{64})$`)

// Build builds the Dockerfile in a directory, and returns the image's tag. The tag changes only with the image, so a
// registry keeps the images of earlier revisions.
func (b *Builder) Build(ctx context.Context, repository, dir string) (name.Tag, error) {
	temporary, err := os.MkdirTemp("", "dapr-build-")
	if err != nil {
		return name.Tag{}, err
	}
	defer os.RemoveAll(temporary)
	idFile := filepath.Join(temporary, "id")
	args := []string{"build", "--iidfile", idFile}
	if b.Architecture != "" {
		args = append(args, "--platform", "linux/"+b.Architecture)
	}
	if err := b.run(ctx, append(args, dir)...); err != nil {
		return name.Tag{}, err
	}
	written, _ := os.ReadFile(idFile) // a missing file has no ID either
	id := imageID.FindStringSubmatch(strings.TrimSpace(string(written)))
	if id == nil {
		return name.Tag{}, fmt.Errorf(`"%s build" has not reported the ID of an image: use a builder that loads its images into the engine`, b.Engine)
	}
	ref, err := b.reference(repository, id[1][:12])
	if err != nil {
		return name.Tag{}, err
	}
	return ref, b.run(ctx, "tag", id[0], ref.String())
}

// Find returns the reference with the digest of an image that Build has made, or "" if the registry lacks the image.
func Find(ctx context.Context, ref name.Tag) (string, error) {
	digest, err := image.Digest(ctx, ref)
	if digest == "" {
		return "", err
	}
	return ref.String() + "@" + digest, nil
}

// Push pushes an image unless the registry has it, and returns its reference with the digest.
func (b *Builder) Push(ctx context.Context, ref name.Tag) (string, error) {
	// Some registries deny the lookup of a repository that does not exist yet. The push reports a lasting error.
	if pinned, _ := Find(ctx, ref); pinned != "" {
		return pinned, nil
	}
	args := []string{"push", ref.String()}
	if b.Engine == "podman" && b.Insecure {
		args = append(args, "--tls-verify=false")
	}
	if err := b.run(ctx, args...); err != nil {
		return "", err
	}
	pinned, err := Find(ctx, ref)
	if pinned == "" && err == nil {
		err = fmt.Errorf("%s has pushed %s, but the registry at that address does not have it: use an address that means the same to the engine and to this machine", b.Engine, ref)
	}
	return pinned, err
}

// Options returns those with which to parse the name of an image in the registry.
func (b *Builder) Options() []name.Option {
	if b.Insecure {
		return []name.Option{name.Insecure}
	}
	return nil
}

func (b *Builder) reference(repository, tag string) (name.Tag, error) {
	return name.NewTag(b.Registry+"/"+repository+":"+tag, b.Options()...)
}

// run runs the engine. Its error has the engine's last lines.
func (b *Builder) run(ctx context.Context, args ...string) error {
	// An attestation has the time of its build, and would give the same code a new digest each time.
	env := slices.Concat([]string{"BUILDX_NO_DEFAULT_ATTESTATIONS=1"}, b.Env)
	cmd := lookpath.Command("", env, b.Engine, args...)
	var output lastlines.Writer
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = time.Second // a plugin of the engine may hold the pipe open
	if err := cmd.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })() // fails if the process has ended
	err := cmd.Wait()
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return printable.KeepLines(fmt.Errorf("\"%s %s\" has failed (%w):\n  %s", b.Engine, args[0], err, strings.Join(output.Lines(), "\n  ")))
}
