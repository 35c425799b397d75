package status

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// serviceStatus is a service of the control plane as the command prints it.
type serviceStatus struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
	Healthy   string `json:"healthy"`
	Status    string `json:"status"`
	Replicas  int    `json:"replicas"`
	Version   string `json:"version"`
	Age       string `json:"age"`
	Created   string `json:"created"`
}

func clusterRun(ctx context.Context, opts *statusOptions) error {
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	services, err := cluster.ControlPlane(ctx)
	if tenant.Forbidden(err) {
		return namespaceRun(ctx, opts, cluster)
	}
	if err != nil {
		return err
	}
	if len(services) == 0 {
		return fmt.Errorf("no control plane in %s; run \"dapr init -k\"", cluster)
	}
	rows := make([]serviceStatus, 0, len(services))
	var missing []string
	for _, s := range services {
		if s.Replicas == 0 {
			missing = append(missing, s.Name)
			rows = append(rows, serviceStatus{Name: s.Name, Namespace: s.Namespace, Status: s.Status, Healthy: healthy(false)})
			continue
		}
		rows = append(rows, serviceStatus{
			Name: s.Name, Namespace: s.Namespace, Status: s.Status, Replicas: s.Replicas, Version: s.Version,
			Healthy: healthy(s.Healthy),
			Age:     cmdutil.Age(opts.Now().Sub(s.Created)),
			Created: s.Created.Local().Format(cmdutil.CreatedFormat),
		})
	}
	if err := show(opts, rows, services); err != nil {
		return err
	}
	for _, s := range services {
		if s.Name != kubernetes.Scheduler {
			continue
		}
		if loss := cluster.SchedulerLoss(ctx, s.Namespace); loss != "" {
			opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Warning, "In the namespace "+s.Namespace+", "+loss+`; see "dapr doctor -k"`)
		}
	}
	opts.WarnOfExpiry(ctx, opts.output, cluster)
	if len(missing) > 0 {
		return fmt.Errorf("no pods run for %s; \"dapr doctor -k\" shows how to start them", strings.Join(missing, ", "))
	}
	return nil
}

func show(opts *statusOptions, rows []serviceStatus, services []kubernetes.Service) error {
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, rows)
	}
	if err := serviceTable(rows).Write(opts.IOStreams.Out); err != nil {
		return err
	}
	for _, s := range services {
		for _, problem := range s.Problems {
			opts.Status.Warning("%s", problem)
		}
	}
	if text := kubernetes.SkewWarning(services, version.Version()); text != "" {
		opts.Status.Warning("%s", text)
	}
	return nil
}

// healthy returns the words that existing scripts look for.
func healthy(yes bool) string {
	if yes {
		return "True"
	}
	return "False"
}

func serviceTable(rows []serviceStatus) cmdutil.Table {
	t := cmdutil.Table{Headers: []string{"NAME", "NAMESPACE", "HEALTHY", "STATUS", "REPLICAS", "VERSION", "AGE", "CREATED"}}
	for _, r := range rows {
		t.Rows = append(t.Rows, []string{r.Name, r.Namespace, r.Healthy, r.Status, strconv.Itoa(r.Replicas), r.Version, r.Age, r.Created})
	}
	return t
}
