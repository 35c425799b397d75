package image

import (
	"context"
	"runtime"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
)

// Runtime gives other commands the image that "dapr image" has without --from and --bin-dir.
type Runtime struct {
	Factory *cmdutil.Factory
}

// Push does what "dapr image push" does.
func (r Runtime) Push(ctx context.Context, registry string, plainHTTP bool) error {
	opts := newOptions(r.Factory)
	opts.registry = registry
	opts.plainHTTP = plainHTTP
	return opts.withImage(ctx, opts.push)
}

// Save does what "dapr image save" does.
func (r Runtime) Save(ctx context.Context, registry, file string) error {
	opts := newOptions(r.Factory)
	opts.registry = registry
	opts.file = file
	return opts.withImage(ctx, opts.save)
}

// IsPublic reports whether this program is a release, whose image nodes can pull from the default registry.
func (r Runtime) IsPublic() bool { return imagetag.ReleasedImage() != "" }

// RunsOn reports whether the image of Push and Save is for a CPU architecture.
func (r Runtime) RunsOn(architecture string) bool {
	payloads := len(embed.LinuxPayloads())
	hasAll := payloads > 1 || payloads == 0 && r.IsPublic()
	return hasAll || architecture == runtime.GOARCH
}
