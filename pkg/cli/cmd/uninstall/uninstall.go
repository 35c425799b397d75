// Package uninstall implements "dapr uninstall".
package uninstall

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

type uninstallOptions struct {
	*cmdutil.Factory

	all    bool
	dryRun bool
	// The next three are for --kubernetes.
	dev       bool
	yes       bool
	namespace string
	timeout   int // seconds
	// notes name the given flags that have no effect.
	notes []string
}

// ignored are flags for containers, which existing scripts use.
var ignored = []cmdutil.IgnoredFlag{
	{Name: "container-runtime", Default: "docker", Why: "no container was started"},
	{Name: "network", Default: "", Why: "no container was started"},
}

// onlyCluster flags have no effect without --kubernetes.
var onlyCluster = []cmdutil.IgnoredFlag{
	{Name: "dev", Why: "it needs --kubernetes"},
	{Name: "yes", Why: "it needs --kubernetes"},
	{Name: "namespace", Why: "it needs --kubernetes"},
	{Name: "timeout", Why: "it needs --kubernetes"},
	{Name: "kubeconfig", Why: "it needs --kubernetes"},
	{Name: "context", Why: "it needs --kubernetes"},
}

// NewCmdUninstall returns the command "dapr uninstall".
func NewCmdUninstall(f *cmdutil.Factory) *cobra.Command {
	opts := &uninstallOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "uninstall",
		Short: "Remove the runtime from this machine or from a Kubernetes cluster",
		Long: `Remove the runtime from this machine: the files that "dapr init" created. The state
and logs of your apps are kept, and so are files that were changed or added since. The
command lists the files that it keeps. With --all, it removes the state, the logs and
the changed files too.

With --kubernetes, remove the control plane from a Kubernetes cluster. Running pods
keep their sidecars, and the scheduler's volumes keep jobs and reminders for the next
installation. With --all, also delete these volumes, that of the scheduler's backups,
and the CustomResourceDefinitions, and with them every Component, Configuration and other
Dapr resource in the cluster. The command lists the resources first, and saves them to a
file for "kubectl apply". It does not save jobs: "dapr scheduler export -k" does. The
namespace is deleted too if "dapr init" created it and it has no other pods.`,
		Example: `  # Show which files would be removed and which would be kept
  dapr uninstall --dry-run

  # Remove the programs, and keep state and logs
  dapr uninstall

  # Remove state and logs too
  dapr uninstall --all

  # Remove the control plane from the current cluster
  dapr uninstall --kubernetes`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			notUsed := ignored
			if !opts.Kubernetes {
				notUsed = append(onlyCluster, ignored...)
			} else if err := cmdutil.CheckTimeout(opts.timeout); err != nil {
				return err
			}
			opts.notes = cmdutil.IgnoredNotes(cmd.Flags(), notUsed)
			return uninstallRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&opts.all, "all", false, "Also remove state, logs and changed files; with -k, all jobs, the CustomResourceDefinitions and all Dapr resources")
	flags.BoolVar(&opts.dryRun, "dry-run", false, "Print what would be removed, and remove nothing")
	cmdutil.KubernetesFlag(flags, f, "Uninstall from a Kubernetes cluster")
	flags.BoolVar(&opts.dev, "dev", false, "With -k: also remove what \"dapr init --kubernetes --dev\" created")
	flags.BoolVarP(&opts.yes, "yes", "y", false, "With -k and --all: delete the apps' Components and other resources without asking. With -e: remove the control plane without asking")
	flags.StringVarP(&opts.namespace, "namespace", "n", "", "With -k: namespace of the control plane (default: found automatically, if there is only one)")
	flags.IntVar(&opts.timeout, "timeout", 300, "With -k: timeout of the removal in seconds")
	cmdutil.ClusterFlags(cmd, f)
	cmdutil.DefineIgnored(cmd.Flags(), ignored)
	return cmd
}

func uninstallRun(ctx context.Context, opts *uninstallOptions) error {
	if opts.Kubernetes {
		return clusterRun(ctx, opts)
	}
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	p := opts.Status
	for _, note := range opts.notes {
		p.Info("%s", note)
	}
	plan, err := install.PlanRemoval(l, opts.all)
	if err != nil {
		return err
	}
	switch {
	case len(plan.Remove) == 0:
		p.Warning("The runtime is not installed in %s", l.Root)
		showKept(p, plan)
		return nil
	case opts.dryRun:
		for _, path := range plan.Remove {
			p.Info("Would remove %s", path)
		}
		showKept(p, plan)
		if err := refuseRunning(plan); err != nil {
			p.Warning("The removal would fail now: %v", err)
		}
		return nil
	}
	if err := refuseRunning(plan); err != nil {
		return err
	}
	p.Info("Removing Dapr from %s", l.Root)
	if err := errors.Join(local.Stop(ctx, l), plan.Do()); err != nil {
		// Existing scripts expect exit code 0 here, and run "dapr init" next.
		p.Failure("Error removing Dapr: %v", err)
		return nil
	}
	showKept(p, plan)
	p.Success("Dapr has been removed successfully")
	return nil
}

func clusterRun(ctx context.Context, opts *uninstallOptions) error {
	p := opts.Status
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	controlPlane := installer.New(cluster)
	for _, note := range opts.notes {
		p.Info("%s", note)
	}
	o := installer.UninstallOptions{
		Namespace: opts.namespace, All: opts.all, Dev: opts.dev, Timeout: time.Duration(opts.timeout) * time.Second,
	}
	removal, err := controlPlane.PlanUninstall(ctx, o)
	if err != nil {
		return err
	}
	if absence := removal.Absence(); absence != "" {
		p.Warning("%s", absence)
	}
	switch {
	case opts.dryRun:
		showRemoval(p, removal, opts.all)
		return nil
	case removal.Version == "" && !opts.all && !opts.dev:
		return nil
	}
	if err := opts.confirmBeyondEnvironment(); err != nil {
		return err
	}
	p.Info("Removing Dapr from the namespace %s of %s", removal.Namespace, controlPlane.Cluster)
	if opts.all && len(removal.Claims) > 0 {
		p.Warning("All jobs and reminders will be deleted with the scheduler's volumes")
	}
	if opts.all && removal.BackupClaim != "" {
		p.Warning("The backups of the jobs will be deleted with the volume claim %s", removal.BackupClaim)
	}
	if err := opts.saveObjects(removal.Objects()); err != nil {
		return err
	}
	if err := controlPlane.Uninstall(ctx, removal, p); err != nil {
		p.Failure("Error removing Dapr: %v", err) // exit code 0, as in uninstallRun
		return nil
	}
	p.Success("Dapr has been removed successfully")
	return nil
}

// saveObjects writes the resources that would be deleted to a file, after the user has
// agreed to their deletion.
func (opts *uninstallOptions) saveObjects(objects []*unstructured.Unstructured) error {
	if len(objects) == 0 {
		return nil
	}
	opts.Status.Warning("These resources of apps will be deleted:")
	for _, o := range objects {
		fmt.Fprintf(opts.IOStreams.Out, "  %s %s/%s\n", o.GetKind(), o.GetNamespace(), o.GetName())
	}
	if err := opts.confirm(); err != nil {
		return err
	}
	text, err := installer.Backup(objects)
	if err != nil {
		return err
	}
	name := "dapr-resources-" + opts.Now().Format("20060102-150405") + ".yaml"
	path, err := filepath.Abs(name)
	if err == nil {
		err = atomicfile.WriteFile(path, text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the resources, so nothing was deleted: %w; run the command in a directory that you can write to", err)
	}
	opts.Status.Info("Saved them to %s. To restore them after an installation: kubectl apply -f %s", path, name)
	return nil
}

func (opts *uninstallOptions) confirm() error {
	switch {
	case opts.yes:
		return nil
	case !opts.IOStreams.IsStdinTTY():
		return errors.New("nothing was deleted: confirm the deletion of these resources with --yes, or keep them by leaving out --all")
	}
	if yes, err := cmdutil.Confirm(opts.IOStreams.In, opts.IOStreams.Out, "Delete them?"); yes || err != nil {
		return err
	}
	return errors.New("nothing was deleted")
}

// confirmBeyondEnvironment asks a user who gives -e, and so may mean to remove only that environment.
func (opts *uninstallOptions) confirmBeyondEnvironment() error {
	if opts.Environment == nil || opts.yes {
		return nil
	}
	if opts.IOStreams.IsStdinTTY() {
		question := "Remove the control plane, which all projects and environments in this cluster need?"
		if yes, err := cmdutil.Confirm(opts.IOStreams.In, opts.IOStreams.Out, question); yes || err != nil {
			return err
		}
	}
	return fmt.Errorf(`nothing was removed: "dapr undeploy -e %s" removes only that environment, and --yes the control plane of its whole cluster`, opts.Environment.Name)
}

func showRemoval(p *cmdutil.Printer, r *installer.UninstallPlan, all bool) {
	if r.Version != "" {
		p.Info("Would remove the control plane of version %s from the namespace %s", r.Version, r.Namespace)
	}
	verb := "keep"
	if all {
		verb = "delete"
	}
	for _, claim := range r.Claims {
		p.Info("Would %s the volume claim %s, which has jobs and reminders", verb, claim)
	}
	if r.BackupClaim != "" {
		p.Info("Would %s the volume claim %s, which has the backups of the jobs", verb, r.BackupClaim)
	}
	for _, crd := range r.CRDs {
		p.Info("Would delete the CustomResourceDefinition %s and its resources (%d)", crd.Name, len(crd.Objects))
	}
	if all {
		p.Info("Would delete the namespace %s with everything in it, if \"dapr init\" created it and no pods are left there", r.Namespace)
	}
}

func refuseRunning(plan *install.Removal) error {
	if len(plan.Running) == 0 {
		return nil
	}
	return fmt.Errorf("apps are running: %s; stop them first: dapr stop %s",
		strings.Join(plan.Running, ", "), strings.Join(plan.Running, " "))
}

func showKept(p *cmdutil.Printer, plan *install.Removal) {
	for _, k := range plan.Keep {
		p.Info("Kept %s: %s", k.Path, k.Why)
	}
}
