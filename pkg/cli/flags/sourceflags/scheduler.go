package sourceflags

import (
	"context"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const schedulerFlag = "scheduler-namespace"

// SchedulerFlag defines the flag that names the namespace of a cluster's scheduler.
func SchedulerFlag(flags *pflag.FlagSet, value *string) {
	flags.StringVar(value, schedulerFlag, "", "With -k: namespace of the scheduler (default: found automatically)")
}

// SchedulerNamespace returns the value of SchedulerFlag if it is given, and otherwise finds the scheduler for the apps
// of a namespace. apps is "" for a command about the whole scheduler.
func SchedulerNamespace(ctx context.Context, cluster *kubernetes.Client, given, apps string) (string, error) {
	if given != "" {
		return given, nil
	}
	return cluster.FindControlPlane(ctx, apps, "--"+schedulerFlag)
}
