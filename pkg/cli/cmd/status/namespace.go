package status

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// sidecarStatus is the sidecar of a pod as the command prints it.
type sidecarStatus struct {
	AppID     string      `json:"appId"`
	Pod       string      `json:"pod"`
	Namespace string      `json:"namespace"`
	Healthy   string      `json:"healthy"`
	Placement tenant.Link `json:"placement"`
	Scheduler tenant.Link `json:"scheduler"`
	Version   string      `json:"version"`
	Age       string      `json:"age"`
}

// namespaceRun shows the sidecars of a namespace to a user who may not see the control plane.
func namespaceRun(ctx context.Context, opts *statusOptions, cluster *kubernetes.Client) error {
	namespace := tenant.Namespace(cluster, opts.namespace)
	sidecars, err := tenant.Sidecars(ctx, cluster, namespace, opts.Env.Get("DAPR_API_TOKEN"))
	if err != nil {
		return err
	}
	opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "You may not see the control plane, so these are the sidecars of the namespace %s", namespace)
	rows := make([]sidecarStatus, len(sidecars))
	t := cmdutil.Table{Headers: []string{"APP ID", "POD", "HEALTHY", "PLACEMENT", "SCHEDULER", "VERSION", "AGE"}}
	for i, s := range sidecars {
		r := sidecarStatus{
			AppID: s.ID, Pod: s.Pod, Namespace: namespace, Healthy: healthy(s.Ready()), Placement: s.Placement, Scheduler: s.Scheduler,
			Version: s.Version, Age: cmdutil.Age(opts.Now().Sub(s.Created)),
		}
		rows[i] = r
		t.Rows = append(t.Rows, []string{r.AppID, r.Pod, r.Healthy, string(r.Placement), string(r.Scheduler), r.Version, r.Age})
		if s.Err != nil {
			opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "The connections of %s are unknown: %v", s.Pod, s.Err)
		}
	}
	switch {
	case cmdutil.IsData(opts.output):
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, rows)
	case len(rows) == 0:
		fmt.Fprintln(opts.IOStreams.Out, "No Dapr instances found.")
		return nil
	}
	return t.Write(opts.IOStreams.Out)
}
