package appimage

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
)

// cleanupTimeout limits the removal of a temporary tag or container, which also happens after an interruption.
const cleanupTimeout = 30 * time.Second

// Built is an image in the engine.
type Built struct {
	// Tag changes only with the image, so a registry keeps the images of earlier revisions.
	Tag  name.Tag
	User mapping.User
}

var imageID = regexp.MustCompile(`^(?:sha256:)?([0-9a-f]{12})[0-9a-f]{52}$`)

// Build builds an image. It finds the result by a temporary tag, because with containerd's image store, the engine does not
// know the ID that buildx reports.
func (b *Builder) Build(ctx context.Context, repository string, build mapping.Build) (Built, error) {
	temporary := LocalRegistry + "/" + repository + ":" + temporaryName()
	if err := b.run(ctx, b.buildArguments(temporary, build)...); err != nil {
		return Built{}, err
	}
	defer b.cleanUp(ctx, "rmi", "--no-prune", temporary)

	var output bytes.Buffer
	if err := b.execute(ctx, &output, b.Engine, "image", "inspect", temporary); err != nil {
		return Built{}, fmt.Errorf("the engine lacks the image that it has built, so choose a builder that loads its images, as with \"docker buildx use default\": %w", err)
	}
	var inspected []struct {
		ID     string
		Config struct{ User string }
	}
	if json.Unmarshal(output.Bytes(), &inspected) != nil || len(inspected) == 0 || !imageID.MatchString(inspected[0].ID) {
		return Built{}, fmt.Errorf(`"%s image inspect" has not reported the ID of an image`, b.Engine)
	}
	tag, err := b.reference(repository, imageID.FindStringSubmatch(inspected[0].ID)[1])
	if err != nil {
		return Built{}, err
	}
	if err := b.run(ctx, "tag", temporary, tag.String()); err != nil {
		return Built{}, err
	}
	user, err := resolveUser(inspected[0].Config.User, func(path string) ([]byte, error) { return b.readFile(ctx, tag, path) })
	if err != nil {
		return Built{}, fmt.Errorf("%s: %w", build.Dockerfile, err)
	}
	return Built{Tag: tag, User: user}, nil
}

func (b *Builder) buildArguments(tag string, build mapping.Build) []string {
	args := []string{"build", "--tag", tag, "--file", build.Dockerfile}
	if build.Target != "" {
		args = append(args, "--target", build.Target)
	}
	for _, arg := range slices.Sorted(maps.Keys(build.Args)) {
		args = append(args, "--build-arg", arg+"="+build.Args[arg])
	}
	return slices.Concat(args, b.platform(), []string{build.Context})
}

func (b *Builder) platform() []string {
	if b.Architecture == "" {
		return nil
	}
	return []string{"--platform", "linux/" + b.Architecture}
}

// readFile returns a file of an image. The container never starts, so the image may be for another processor.
func (b *Builder) readFile(ctx context.Context, tag name.Tag, path string) ([]byte, error) {
	container := temporaryName()
	if err := b.run(ctx, slices.Concat([]string{"create", "--name", container}, b.platform(), []string{tag.String(), "none"})...); err != nil {
		return nil, err
	}
	defer b.cleanUp(ctx, "rm", "--volumes", container)
	archive := limitedBuffer{room: maxAccountsSize}
	if err := b.execute(ctx, &archive, b.Engine, "cp", container+":"+path, "-"); err != nil {
		return nil, err
	}
	return fileIn(bytes.NewReader(archive.content), func(string) bool { return true })
}

// limitedBuffer fails when it is full.
type limitedBuffer struct {
	content []byte
	room    int
}

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if len(l.content)+len(p) > l.room {
		return 0, bytes.ErrTooLarge
	}
	l.content = append(l.content, p...)
	return len(p), nil
}

func temporaryName() string { return "dapr-build-" + strings.ToLower(rand.Text()) }

func (b *Builder) cleanUp(ctx context.Context, args ...string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = b.run(ctx, args...) // what remains takes no space of its own
}
