package deploy

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/export"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/release"
	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// export plans with the last export in the directory as the last revision.
func (opts *options) export(ctx context.Context, facts plan.Facts) error {
	last, err := export.Recall(ctx, opts.exportDir, facts.Project.Name)
	if err != nil {
		return err
	}
	facts.Last = last.Data
	if opts.format == "compose" {
		return opts.exportCompose(ctx, facts, last)
	}
	return opts.exportChart(ctx, facts, last)
}

func (opts *options) warn(warnings []string) {
	for _, warning := range warnings {
		opts.Status.Warning("%s", warning)
	}
}

func (opts *options) exportChart(ctx context.Context, facts plan.Facts, last export.Memory) error {
	facts.Runtime = release.PublicRuntime()
	p, err := plan.Of(ctx, facts)
	if err != nil {
		return err
	}
	opts.warn(p.Warnings)
	if err := opts.writeEdits(facts.Project); err != nil {
		return err
	}
	files, err := export.Chart(p.Values)
	if err != nil {
		return err
	}
	if err := files.Write(opts.exportDir, export.Memory{Data: p.Data, Slots: last.Slots}); err != nil {
		return err
	}
	opts.printChartSteps(facts.Project, p.Values)
	return nil
}

func (opts *options) printChartSteps(project *mapping.Project, values projectchart.Values) {
	opts.Status.Success("Wrote the chart of %s to %s. Install it as the release %[1]s, in a cluster with a control plane", project.Name, opts.exportDir)
	for _, name := range slices.Sorted(maps.Keys(project.Builds)) {
		if values.Images[name] == "" {
			opts.Status.Info("Build and push the image of %s, and set the value images.%s to it", project.Builds[name].String(), name)
		}
	}
	for _, appID := range slices.Sorted(maps.Keys(values.Apps)) {
		app := values.Apps[appID]
		if app.Host != "" && values.Ingress.Gateway == "" && !values.Ingress.HasTLS(app) {
			opts.Status.Warning("The host name %s has no certificate, so it serves plain HTTP. For HTTPS, set apps.%s.tlsSecret or ingress.issuer", app.Host, appID)
		}
	}
	opts.Status.Info("Create the Secret %s once, with random letters and digits under each of these keys: %s",
		projectchart.PasswordsSecret(project.Name), strings.Join(values.PasswordKeys(), ", "))
	for _, key := range slices.Sorted(maps.Keys(project.SecretFiles)) {
		opts.Status.Info("The apps' secrets are the key %s of the Secret %s", key, projectchart.FilesSecret(project.Name))
	}
	for _, appID := range slices.Sorted(maps.Keys(project.SecretEnv)) {
		opts.Status.Info("Put the variables of the envFile of %s into the Secret %s", appID, projectchart.EnvSecret(project.Name, appID))
	}
}

func (opts *options) exportCompose(ctx context.Context, facts plan.Facts, last export.Memory) error {
	dir, err := filepath.Abs(opts.exportDir)
	if err != nil {
		return err
	}
	runtime, err := image.Reference(cmp.Or(opts.builder.Registry, image.DefaultRegistry), false)
	if err != nil {
		return err
	}
	p, translation, err := export.Compose{Facts: facts, Dir: dir, Slots: last.Slots, RuntimeImage: runtime.String()}.Plan(ctx)
	if err != nil {
		return err
	}
	opts.warn(slices.Concat(p.Warnings, translation.Warnings))
	if err := opts.writeEdits(facts.Project); err != nil {
		return err
	}
	if err := translation.Write(); err != nil {
		return err
	}
	opts.printComposeSteps(facts.Project, translation)
	return nil
}

func (opts *options) printComposeSteps(project *mapping.Project, t *export.Translation) {
	opts.Status.Success("Wrote the Compose project of %s to %s. Keep its file .env, which has the passwords of the servers", project.Name, opts.exportDir)
	var load printable.Lines
	if opts.builder.Registry != "" {
		load = printable.Lines(printable.Sprintf("\n    dapr image push %s", opts.builder.Registry))
	} else if imagetag.ReleasedImage() == "" {
		load = "\n    dapr image save - | docker load"
	}
	var migrate string
	if t.LastMigration != "" { // "up" alone would stop the old apps before it finds that a migration fails.
		migrate = "docker compose build && docker compose run --rm " + t.LastMigration + " && "
	}
	opts.Status.Info("To start it in that directory:%s\n    %sdocker compose up --build --wait --remove-orphans", load, migrate)
	opts.Status.Info("Before version 29, Docker Engine can leave its containers stopped after a reboot: let each boot run that command")
	for _, appID := range slices.Sorted(maps.Keys(t.Services)) {
		opts.Status.Info("The app %s listens on %s", appID, strings.Join(t.Services[appID], ", "))
	}
	if len(t.Sidecars) > 0 {
		opts.Status.Info("To call an app, or to list its workflows, set %s to its value in .env, and add: --sidecars %s", export.TokenVariable, strings.Join(t.Sidecars, ","))
	}
}
