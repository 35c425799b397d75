package list

import (
	"context"
	"fmt"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil/kube"
	"github.com/hyperdapr/dapr/pkg/cli/internal/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
	"github.com/hyperdapr/dapr/pkg/internal/joinapi"
)

// clusterApp is an app in a cluster as the command prints it.
type clusterApp struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appId"`
	AppPort   int    `json:"appPort"`
	Age       string `json:"age"`
	Created   string `json:"created"`
	// Sessions are those of "dapr run --join".
	Sessions []joinapi.Info `json:"sessions,omitempty"`
}

func clusterRun(ctx context.Context, opts *listOptions) error {
	cluster, err := kube.Connect(opts.Factory)
	if err != nil {
		return err
	}
	apps, err := cluster.Apps(ctx, opts.namespace)
	if tenant.Forbidden(err) && opts.namespace == "" && !opts.allNamespaces {
		if apps, err = tenant.Apps(ctx, cluster, cluster.Namespace()); err == nil {
			opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "You may not list the pods of all namespaces, so these are the apps of the namespace %s", cluster.Namespace())
		}
	}
	if err != nil {
		return err
	}
	if err := show(opts, apps, sessionsOf(ctx, opts, cluster, apps)); err != nil {
		return err
	}
	opts.WarnOfExpiry(ctx, opts.output, cluster)
	return nil
}

func show(opts *listOptions, apps []kubernetes.App, sessions [][]joinapi.Info) error {
	rows := make([]clusterApp, 0, len(apps))
	for i, app := range apps {
		port, _ := strconv.Atoi(app.Port) // 0 if the app has no port
		rows = append(rows, clusterApp{
			Namespace: app.Namespace, AppID: app.ID, AppPort: port, Sessions: sessions[i],
			Age: cmdutil.Age(opts.Now().Sub(app.Created)), Created: app.Created.Local().Format(cmdutil.CreatedFormat),
		})
	}
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, rows)
	}
	if len(rows) == 0 {
		fmt.Fprintln(opts.IOStreams.Out, "No Dapr instances found.")
		return nil
	}
	t := cmdutil.Table{Headers: []string{"NAMESPACE", "APP ID", "APP PORT", "AGE", "CREATED", "SESSIONS"}}
	for i, r := range rows {
		t.Rows = append(t.Rows, []string{r.Namespace, r.AppID, apps[i].Port, r.Age, r.Created, describe(r.Sessions)})
	}
	return t.Write(opts.IOStreams.Out)
}
