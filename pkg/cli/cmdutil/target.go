package cmdutil

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
)

// Target is where a command acts: in a cluster, on the sidecars at some addresses, or else on this machine. The flags
// of this file set it, and the root command completes it and --namespace before the command runs. The namespace is not
// a part of it, because each command has its own default.
type Target struct {
	// Kubernetes chooses the cluster.
	Kubernetes bool
	// Kubeconfig and KubeContext say which cluster that is. They are "" for the current one.
	Kubeconfig, KubeContext string
	// SchedulerNamespace is "" if the scheduler is to be found automatically.
	SchedulerNamespace string
	// Addresses is set by --sidecars. Unless it is nil, its sidecars replace those of this machine.
	Addresses *addressed.List
	// Environment is set by -e, and is nil without it. Factory.Cluster then returns its cluster.
	Environment *environment.Environment
}

// KubernetesFlag defines -k for a command that can act on a cluster.
func KubernetesFlag(flags *pflag.FlagSet, f *Factory, usage string) {
	flags.BoolVarP(&f.Kubernetes, "kubernetes", "k", false, usage)
}

// ClusterFlags defines the flags that choose the cluster of Factory.Cluster.
func ClusterFlags(cmd *cobra.Command, f *Factory) {
	cmd.Flags().StringVar(&f.Kubeconfig, "kubeconfig", "", "Kubeconfig file of the cluster (default: the files in KUBECONFIG, else ~/.kube/config)")
	cmd.Flags().StringVar(&f.KubeContext, "context", "", "Context in the kubeconfig (default: its current context)")
}

const schedulerFlag = "scheduler-namespace"

// SchedulerFlag defines the flag that names the namespace of a cluster's scheduler.
func SchedulerFlag(flags *pflag.FlagSet, f *Factory) {
	flags.StringVar(&f.SchedulerNamespace, schedulerFlag, "", "With -k: namespace of the scheduler (default: found automatically)")
}

// FindScheduler returns SchedulerNamespace if it is given, and otherwise finds the scheduler for the apps of a
// namespace. apps is "" for a command about the whole scheduler.
func (t *Target) FindScheduler(ctx context.Context, cluster *kubernetes.Client, apps string) (namespace string, err error) {
	if t.SchedulerNamespace != "" {
		return t.SchedulerNamespace, nil
	}
	return cluster.FindControlPlane(ctx, apps, "--"+schedulerFlag)
}

// CheckNamespace rejects an empty value for a flag --namespace whose default is the namespace default.
func CheckNamespace(namespace string) error {
	if namespace == "" {
		return FlagErrorf("--namespace is empty; leave it out for the namespace default")
	}
	return nil
}

func (f *Factory) cluster() (*kubernetes.Client, error) {
	return kubernetes.Connect(f.ClusterOptions())
}

// ClusterOptions returns what the flags and the variables say about the cluster.
func (f *Factory) ClusterOptions() kubernetes.Options {
	return kubernetes.Options{
		Kubeconfig: f.Kubeconfig,
		Context:    f.KubeContext,
		Getenv:     f.Env.Get,
		Warn:       func(text string) { f.Status.Warning("Warning from the cluster: %s", text) },
	}
}
