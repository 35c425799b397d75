// Package image implements "dapr image".
package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

type imageOptions struct {
	*cmdutil.Factory

	// file is where "dapr image save" writes to.
	file      string
	registry  string
	plainHTTP bool
	binDir    string
	from      string
	output    string
	// released is the image of this program's release, as NAME:TAG@DIGEST, or "".
	released string
}

// NewCmdImage returns the command "dapr image" with its subcommands.
func NewCmdImage(f *cmdutil.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "image",
		Short: "Build the runtime's container image",
		Long: `Save or push the container image of the runtime, with the sidecar and the services
of the control plane. No container engine is needed.

If the CLI was built from source, or is a release for Linux, it contains the Linux
executables for its own CPU architecture, and builds the image without network access. A
released CLI for macOS or Windows downloads the image of its release.

--from takes the image from dapr_image.tar, a file of each release with the image
for amd64 and arm64. --bin-dir takes your own executables: a directory that holds them,
or that has the subdirectories linux_amd64 and linux_arm64, as "make cross" creates them.
The same executables always produce the same image.`,
		Example: `  dapr image save dapr.tar
  dapr image push registry.example.com/team
  dapr image push registry.example.com/team --from dapr_image.tar`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(NewCmdSave(f), NewCmdPush(f))
	return cmd
}

// NewCmdSave returns the command "dapr image save".
func NewCmdSave(f *cmdutil.Factory) *cobra.Command { return newCmdSave(newOptions(f)) }

func newCmdSave(opts *imageOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Write the image to a file",
		Long: `Write the image to a file, or to standard output with "-". Import it with "docker
load", "podman load", "nerdctl load" or "ctr images import".`,
		Example: `  dapr image save dapr.tar
  dapr image save - | docker load

  # Give the image the name that it would have in this registry
  dapr image save dapr.tar --registry registry.example.com/team`,
		Args: oneArg("FILE", "the file to write, or - for standard output"),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.file = args[0]
			return opts.withImage(cmd.Context(), opts.save)
		},
	}
	cmd.Flags().StringVar(&opts.registry, "registry", image.DefaultRegistry, "Registry with path, for the image's name")
	opts.sourceFlags(cmd)
	return cmd
}

// NewCmdPush returns the command "dapr image push".
func NewCmdPush(f *cmdutil.Factory) *cobra.Command { return newCmdPush(newOptions(f)) }

func newCmdPush(opts *imageOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "push REGISTRY",
		Short: "Push the image to a registry",
		Long: `Push the image to a registry, as REGISTRY/dapr:VERSION. Authenticate first with a tool
that writes ~/.docker/config.json, such as "docker login".

Then "dapr init --kubernetes --image-registry REGISTRY" installs the control plane
from this registry, also into a cluster without access to the internet.`,
		Example: `  dapr image push registry.example.com/team
  dapr init --kubernetes --image-registry registry.example.com/team`,
		Args: oneArg("REGISTRY", "host and path, such as registry.example.com/team"),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.registry = args[0]
			return opts.withImage(cmd.Context(), opts.push)
		},
	}
	cmd.Flags().BoolVar(&opts.plainHTTP, "insecure", false, "Connect to the registry without TLS")
	opts.sourceFlags(cmd)
	return cmd
}

func newOptions(f *cmdutil.Factory) *imageOptions {
	return &imageOptions{Factory: f, released: imagetag.ReleasedImage()}
}

func (opts *imageOptions) sourceFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&opts.binDir, "bin-dir", "", "Directory with the Linux executables (default: those inside this CLI)")
	_ = cmd.MarkFlagDirname("bin-dir") // fails only for an undefined flag
	cmd.Flags().StringVar(&opts.from, "from", "", "File with the finished image, such as dapr_image.tar of this release")
	cmd.MarkFlagsMutuallyExclusive("bin-dir", "from")
	cmdutil.TypedOutputFlag(cmd, &opts.output, "json", "yaml")
}

func oneArg(name, meaning string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return cmdutil.FlagErrorf("%q takes one argument, but got %d: %s is %s", cmd.CommandPath(), len(args), name, meaning)
		}
		return nil
	}
}

// withImage calls use with the image and its name.
func (opts *imageOptions) withImage(ctx context.Context, use func(context.Context, name.Tag, v1.ImageIndex) error) error {
	ref, err := image.Reference(opts.registry, opts.plainHTTP)
	if err != nil {
		return err
	}
	programs, err := opts.programs()
	if err != nil {
		return err
	}
	if len(programs) > 0 {
		index, err := image.Build(programs)
		if err != nil {
			return err
		}
		return use(ctx, ref, index)
	}
	dir, err := os.MkdirTemp("", "dapr-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	index, err := opts.copy(ctx, dir)
	if err != nil {
		return err
	}
	return use(ctx, ref, index)
}

// copy copies the image of --from, or else that of the release, into dir.
func (opts *imageOptions) copy(ctx context.Context, dir string) (v1.ImageIndex, error) {
	if opts.from != "" {
		f, err := os.Open(opts.from)
		if err != nil {
			return nil, fmt.Errorf("--from: %w", err)
		}
		defer f.Close()
		index, err := image.Unpack(f, dir)
		if err != nil {
			return nil, fmt.Errorf("--from %s: %w", opts.from, err)
		}
		return index, nil
	}
	done := func(error) {}
	if opts.file != "-" { // else the output is for the image
		done = opts.Status.Spin("Downloading " + opts.released)
	}
	index, err := image.Download(ctx, opts.released, dir)
	done(err)
	if err != nil {
		return nil, fmt.Errorf("download %s: %w; without access to that registry, pass the release's dapr_image.tar with --from", opts.released, err)
	}
	return index, nil
}

func (opts *imageOptions) save(_ context.Context, ref name.Tag, index v1.ImageIndex) error {
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	// The programs inside a released dapr give the release's image, for one of its processors.
	_, pinned, _ := strings.Cut(opts.released, "@")
	if (opts.binDir != "" || opts.from != "") && digest.String() != pinned {
		pinned = ""
	}
	refs, err := opts.names(ref, index)
	if err != nil {
		return err
	}
	write := func(w io.Writer) error { return image.Save(w, refs, index, pinned) }
	if opts.file == "-" {
		if err := write(opts.IOStreams.Out); err != nil {
			return err
		}
		opts.warnOfPin(opts.IOStreams.ErrOut, ref, pinned)
		return opts.warnOfMissing(opts.IOStreams.ErrOut, index)
	}
	done := opts.Status.Spin("Writing " + opts.file)
	err = saveFile(opts.file, write)
	done(err)
	if err != nil {
		return err
	}
	opts.warnOfPin(opts.IOStreams.Out, ref, pinned)
	return opts.report("Wrote", refs, index)
}

// warnOfPin warns of another image that has the name of the release's, which "dapr init -k" would not use.
func (opts *imageOptions) warnOfPin(w io.Writer, ref name.Tag, pinned string) {
	if pinned == "" && strings.HasPrefix(opts.released, ref.String()+"@") {
		opts.Status.Line(w, cmdutil.Warning, "This image differs from that of the release. To use it, install with --set global.pinnedImage=")
	}
}

// saveFile writes to a temporary file first, so that a failure leaves an older image
// as it was.
func saveFile(path string, write func(io.Writer) error) (err error) {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".tmp*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	if err := write(f); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Chmod(0o644); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Close(); err != nil {
		return err
	}
	return atomicfile.Rename(f.Name(), path)
}

func (opts *imageOptions) push(ctx context.Context, ref name.Tag, index v1.ImageIndex) error {
	refs, err := opts.names(ref, index)
	if err != nil {
		return err
	}
	done := opts.Status.Spin("Pushing " + ref.String())
	for i := 0; i < len(refs) && err == nil; i++ {
		err = image.Client{Env: opts.Env}.Push(ctx, refs[i], index)
	}
	done(err)
	if err != nil {
		return err
	}
	return opts.report("Pushed", refs, index)
}

// names returns ref and, for a build from source, the name that "dapr init -k" asks for. Other programs than its own
// also get a name that changes with them. The last name is the most exact one.
func (opts *imageOptions) names(ref name.Tag, index v1.ImageIndex) ([]name.Tag, error) {
	source, err := opts.Programs()
	if err != nil {
		return nil, err
	}
	refs := []name.Tag{ref, ref.Tag(imagetag.Of(version.Version(), version.Commit(), source.LinuxPayloads))}
	if opts.binDir != "" || opts.from != "" {
		manifest, err := index.RawManifest()
		if err != nil {
			return nil, err
		}
		refs = append(refs, ref.Tag(imagetag.OfContent(version.Version(), manifest)))
	}
	return slices.CompactFunc(refs, func(a, b name.Tag) bool { return a.TagStr() == b.TagStr() }), nil
}

// programs returns the programs to build the image from, or none if a finished image is copied.
func (opts *imageOptions) programs() ([]image.Programs, error) {
	if opts.from != "" {
		return nil, nil
	}
	if opts.binDir != "" {
		all, err := image.In(opts.binDir)
		if err != nil {
			return nil, fmt.Errorf("--bin-dir: %w", err)
		}
		return all, nil
	}
	source, err := opts.Programs()
	if err != nil {
		return nil, err
	}
	if len(source.LinuxPayloads) == 0 && opts.released == "" {
		return []image.Programs{source.Open}, nil
	}
	all := make([]image.Programs, 0, len(source.LinuxPayloads))
	for _, payload := range source.LinuxPayloads {
		all = append(all, func(program string) (io.ReadCloser, error) { return embed.Open(payload, program) })
	}
	return all, nil
}

func (opts *imageOptions) report(did string, refs []name.Tag, index v1.ImageIndex) error {
	architectures, err := image.Architectures(index)
	if err != nil {
		return err
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	if cmdutil.IsData(opts.output) {
		names := make([]string, len(refs))
		for i, ref := range refs {
			names[i] = ref.String()
		}
		if err := opts.warnOfMissing(opts.IOStreams.ErrOut, index); err != nil {
			return err
		}
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, map[string]any{"names": names, "digest": digest.String(), "architectures": architectures})
	}
	opts.Status.Success("%s %s for linux/%s", did, refs[0], strings.Join(architectures, " and linux/"))
	opts.Status.Info("Digest: %s", digest)
	if len(refs) > 1 {
		opts.Status.Info("Tag of this build, which dapr uses automatically. With Helm, set global.tag: %s", refs[len(refs)-1].TagStr())
	}
	return opts.warnOfMissing(opts.IOStreams.Out, index)
}

// warnOfMissing warns of processor architectures that the image does not support.
// Otherwise users learn of them only when a pod on such a node does not start.
func (opts *imageOptions) warnOfMissing(w io.Writer, index v1.ImageIndex) error {
	architectures, err := image.Architectures(index)
	if err != nil {
		return err
	}
	for _, wanted := range []string{"amd64", "arm64"} {
		if slices.Contains(architectures, wanted) {
			continue
		}
		why := "this dapr was built without programs for it; use --from with a release's dapr_image.tar, or --bin-dir"
		switch {
		case opts.binDir != "":
			why = "there are no programs for it in " + filepath.Join(opts.binDir, "linux_"+wanted)
		case opts.from != "":
			why = "there is no image for it in " + opts.from
		}
		opts.Status.Line(w, cmdutil.Warning, fmt.Sprintf("The image does not run on %s nodes: %s", wanted, why))
	}
	return nil
}
