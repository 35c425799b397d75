package deploy

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/flags/chartflags"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// inputs has what a project is mapped from.
type inputs struct {
	mapping.Options
	file      *runfile.File
	overrides projectchart.Overrides
	namespace string
	// promotion is nil unless the images are those of another environment.
	promotion *plan.Promotion
}

func (opts *options) readInputs(ctx context.Context) (in inputs, err error) {
	in.file, err = opts.readRunFile()
	if in.file != nil && !opts.onlyChecks {
		for _, w := range in.file.Warnings {
			opts.Status.Warning("%s", w)
		}
	}
	if err != nil {
		return in, err
	}
	name, err := mapping.Name(in.file)
	if err != nil {
		return in, err
	}
	in.namespace = cmp.Or(opts.namespace, name)
	if in.overrides, err = chartflags.ReadOverrides(opts.files, opts.set, valuesOf(opts.Environment)...); err != nil {
		return in, err
	}
	in.Environment = opts.Environment
	in.Given = in.overrides.Given
	in.Machine.Home, _ = opts.Env.Home()
	if slices.ContainsFunc(in.file.Apps, func(app runfile.App) bool { return len(app.ResourcesPaths) == 0 }) {
		if in.Machine.DefaultResources, err = opts.defaultResources(ctx); err != nil {
			return in, err
		}
	}
	if opts.exportDir != "" {
		if opts.format == "compose" {
			in.Target = mapping.Compose
		}
		in.ExportDir, err = filepath.Abs(opts.exportDir)
		return in, err
	}
	for _, file := range opts.files {
		path, err := filepath.Abs(file)
		if err != nil {
			return in, err
		}
		in.ValueFiles = append(in.ValueFiles, path)
	}
	return in, nil
}

// defaultResources returns the directory that "dapr run" gives to an app without resourcesPaths, or "".
func (opts *options) defaultResources(ctx context.Context) (string, error) {
	l, err := opts.Layout()
	if err != nil {
		return "", err
	}
	if !opts.onlyChecks {
		_, err = opts.Daprd(ctx, l, opts.Status.Info) // It may install the defaults.
	}
	if err != nil || !layout.Exists(l.Components()) {
		return "", err
	}
	return l.Components(), nil
}

// factsOf returns the facts that a deployment and an export share.
func (opts *options) factsOf(in inputs) plan.Facts {
	facts := plan.Facts{Overrides: in.overrides, Flags: opts.flags, Namespace: in.namespace, Promotion: in.promotion}
	facts.Project, facts.Obstacles = mapping.Of(in.file, in.Options)
	facts.Provenance.Files = facts.Project.Checksums(in.file)
	var err error
	if facts.LocalSecrets, err = facts.Project.ReadSecretFiles(); err != nil && opts.flags.UploadSecrets {
		facts.Obstacles = append(facts.Obstacles, err)
	}
	return facts
}
