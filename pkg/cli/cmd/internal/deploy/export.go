package deploy

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/cmd/internal/chartflags"
	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/export"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/internal/images/imagetag"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
	"github.com/hyperdapr/dapr/pkg/printable"
)

func (opts *options) export(ctx context.Context, project *mapping.Project, values helm.Values) error {
	chart, err := projectchart.Load()
	if err != nil {
		return err
	}
	// An export builds nothing, but its values must be such that the chart renders.
	rendered, err := chart.Template(ctx, helm.Target{Release: project.Name, Namespace: project.Name}, projectchart.WithAnyImages(values))
	if err != nil {
		return err
	}
	all := chart.Defaults()
	chartflags.Merge(all, values)
	typed, err := projectchart.Read(all)
	if err != nil {
		return err
	}
	if opts.format == "compose" {
		return opts.exportCompose(project, typed, rendered)
	}
	files, err := export.Chart(all)
	if err == nil {
		err = files.Write(opts.exportDir)
	}
	if err != nil {
		return err
	}
	opts.Status.Success("Wrote the chart of %s to %s. Install it as the release %[1]s, in a cluster with a control plane", project.Name, opts.exportDir)
	for _, name := range slices.Sorted(maps.Keys(project.Builds)) {
		if typed.Images[name] == "" {
			opts.Status.Info("Build and push the image of %s, and set the value images.%s to it", project.Builds[name], name)
		}
	}
	if typed.Postgres.IsBundled() || typed.Redis.IsBundled() {
		opts.Status.Info("Create the Secret %s once, with random passwords as the keys postgres and redis", projectchart.PasswordsSecret(project.Name))
	}
	for _, key := range slices.Sorted(maps.Keys(project.SecretFiles)) {
		opts.Status.Info("The apps' secrets are the key %s of the Secret %s", key, projectchart.FilesSecret(project.Name))
	}
	for _, appID := range slices.Sorted(maps.Keys(project.SecretEnv)) {
		opts.Status.Info("Put the variables of the envFile of %s into the Secret %s", appID, projectchart.EnvSecret(project.Name, appID))
	}
	return nil
}

func (opts *options) exportCompose(project *mapping.Project, values projectchart.Values, rendered *helm.Release) (err error) {
	compose := export.Compose{Project: project, Values: values, WithSecrets: opts.uploadSecrets}
	if compose.Objects, err = kubernetes.DecodeObjects([]byte(rendered.Manifest)); err != nil {
		return err
	}
	if compose.Dir, err = filepath.Abs(opts.exportDir); err != nil {
		return err
	}
	runtime, err := image.Reference(cmp.Or(opts.builder.Registry, image.DefaultRegistry), false)
	if err != nil {
		return err
	}
	compose.RuntimeImage = runtime.String()
	files, err := compose.Files()
	if err == nil {
		err = files.Write(opts.exportDir)
	}
	if err != nil {
		return err
	}
	for _, warning := range compose.Warnings {
		opts.Status.Warning("%s", warning)
	}
	opts.Status.Success("Wrote the Compose project of %s to %s. Keep its file .env, which has the passwords of the servers", project.Name, opts.exportDir)
	var load printable.Lines
	if opts.builder.Registry != "" {
		load = printable.Lines(printable.Sprintf("\n    dapr image push %s", opts.builder.Registry))
	} else if imagetag.ReleasedImage() == "" {
		load = "\n    dapr image save - | docker load"
	}
	opts.Status.Info("To start it in that directory:%s\n    docker compose up --build --wait", load)
	opts.Status.Info("To call an app, or to list its workflows, add: --sidecars %s", strings.Join(compose.Sidecars, ","))
	return nil
}
