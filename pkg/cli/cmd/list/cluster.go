package list

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// clusterApp is an app in a cluster as the command prints it.
type clusterApp struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appId"`
	AppPort   int    `json:"appPort"`
	Age       string `json:"age"`
	Created   string `json:"created"`
	// Sessions lists the app's "dapr run --join" sessions.
	Sessions []joinapi.Info `json:"sessions,omitempty"`
	// Asleep marks an app without pods. Its age counts from its Workload's creation, and its Demand is nil if it is not known.
	Asleep   bool                 `json:"asleep,omitempty"`
	Workload string               `json:"workload,omitempty"`
	Demand   *scaledtozero.Demand `json:"demand,omitempty"`
}

func clusterRun(ctx context.Context, opts *listOptions) error {
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	namespace := opts.namespace
	apps, err := cluster.Apps(ctx, namespace)
	if tenant.Forbidden(err) && opts.namespace == "" && !opts.allNamespaces {
		namespace = cluster.Namespace()
		if apps, err = tenant.Apps(ctx, cluster, namespace); err == nil {
			opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "You may not list the pods of all namespaces, so these are the apps of the namespace %s", namespace)
		}
	}
	if err != nil {
		return err
	}
	// Scripts take each entry for a pod, so they get sleeping apps only if they ask.
	var sleepers []scaledtozero.App
	if opts.includeAsleep || !cmdutil.IsData(opts.output) {
		if sleepers, err = sleeping(ctx, opts, cluster, namespace, apps); err != nil {
			if opts.includeAsleep {
				return err
			}
			opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "Apps that are scaled to zero are left out: %v", err)
		}
	}
	if err := show(opts, apps, sessionsOf(ctx, opts, cluster, apps), sleepers); err != nil {
		return err
	}
	opts.WarnOfExpiry(ctx, opts.output, cluster)
	return nil
}

func show(opts *listOptions, apps []kubernetes.App, sessions [][]joinapi.Info, sleepers []scaledtozero.App) error {
	now := opts.Now()
	entry := func(namespace, id, port string, created time.Time) clusterApp {
		number, _ := strconv.Atoi(port) // 0 if the app has no port
		return clusterApp{
			Namespace: namespace, AppID: id, AppPort: number,
			Age: cmdutil.Age(now.Sub(created)), Created: created.Local().Format(cmdutil.CreatedFormat),
		}
	}
	awake := "" // the table leaves out an empty column
	if len(sleepers) > 0 {
		awake = "Awake"
	}
	rows := make([]clusterApp, 0, len(apps))
	t := cmdutil.Table{Headers: []string{"NAMESPACE", "APP ID", "APP PORT", "AGE", "CREATED", "SESSIONS", "STATUS", "DEMAND"}}
	for i, app := range apps {
		r := entry(app.Namespace, app.ID, app.Port, app.Created)
		r.Sessions = sessions[i]
		rows = append(rows, r)
		t.Rows = append(t.Rows, []string{r.Namespace, r.AppID, app.Port, r.Age, r.Created, describe(r.Sessions), awake, ""})
	}
	for _, app := range sleepers {
		r := entry(app.Namespace, app.ID, app.Port, app.Created)
		r.Asleep, r.Workload, r.Demand = true, app.Workload, app.Demand
		rows = append(rows, r)
		t.Rows = append(t.Rows, []string{r.Namespace, r.AppID, app.Port, r.Age, r.Created, "", "Asleep", app.Demand.Describe(now)})
	}
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, rows)
	}
	if len(rows) == 0 {
		fmt.Fprintln(opts.IOStreams.Out, "No Dapr instances found.")
		return nil
	}
	return t.Write(opts.IOStreams.Out)
}
