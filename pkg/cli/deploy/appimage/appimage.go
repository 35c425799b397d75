// Package appimage builds and pushes the images of a project with the user's docker or podman.
package appimage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
	"github.com/hyperdapr/dapr/pkg/text/printable"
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
	// Local takes the images in place of a registry, unless it is nil.
	Local *Local
	// Architecture is that of the nodes, such as amd64, or "" for that of the engine.
	Architecture string
}

// Client returns one with the engine's logins.
func (b *Builder) Client() image.Client { return image.Client{Env: b.Env, Engine: b.Engine} }

// CheckRegistry verifies that the user may push to repositories of the registry. It changes nothing.
func (b *Builder) CheckRegistry(repositories []string) error {
	for _, repository := range repositories {
		ref, err := b.reference(repository, "latest")
		if err != nil {
			return err
		}
		if err := b.Client().CheckPush(ref); err != nil {
			return err
		}
	}
	return nil
}

// ChooseEngine finds an engine that responds.
func (b *Builder) ChooseEngine(ctx context.Context) error {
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

// Find returns the reference with the digest of an image that Build has made, or "" if the registry lacks the image.
func (b *Builder) Find(ctx context.Context, ref name.Tag) (string, error) {
	digest, err := b.Client().Digest(ctx, ref)
	if digest == "" {
		return "", err
	}
	return ref.String() + "@" + digest, nil
}

// Push pushes an image unless the registry has it, and returns its reference with the digest.
func (b *Builder) Push(ctx context.Context, ref name.Tag) (string, error) {
	// Some registries deny the lookup of a repository that does not exist yet. The push reports a lasting error.
	if pinned, _ := b.Find(ctx, ref); pinned != "" {
		return pinned, nil
	}
	args := []string{"push", ref.String()}
	if b.Engine == "podman" && b.Insecure {
		args = append(args, "--tls-verify=false")
	}
	if err := b.run(ctx, args...); err != nil {
		return "", err
	}
	pinned, err := b.Find(ctx, ref)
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
	return name.NewTag(cmp.Or(b.Registry, LocalRegistry)+"/"+repository+":"+tag, b.Options()...)
}

// run runs the engine, and drops its output.
func (b *Builder) run(ctx context.Context, args ...string) error {
	return b.execute(ctx, nil, b.Engine, args...)
}

// execute runs a program. Its error has the program's last lines, also those of its standard output if stdout is nil.
func (b *Builder) execute(ctx context.Context, stdout io.Writer, program string, args ...string) error {
	// An attestation has the time of its build, and would give the same code a new digest each time.
	env := slices.Concat([]string{"BUILDX_NO_DEFAULT_ATTESTATIONS=1"}, b.Env)
	cmd := lookpath.Command("", env, program, args...)
	var output process.LastLines
	cmd.Stdout = cmp.Or[io.Writer](stdout, &output)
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
	// Docker's old builder colours what a step writes to its standard error, also without a terminal.
	lines := strings.TrimSpace(iostreams.Plain(strings.Join(output.Lines(), "\n  ")))
	return printable.KeepLines(fmt.Errorf("\"%s %s\" has failed (%w):\n  %s", program, args[0], err, lines))
}
