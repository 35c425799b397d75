package stop

import (
	"context"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/joinpods"
	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

func (opts *stopOptions) checkSession() error {
	switch {
	case !opts.Kubernetes:
		return cmdutil.FlagErrorf("--session needs --kubernetes; to end your own session, stop its app: dapr stop APP-ID")
	case opts.all || opts.runFile != "":
		return cmdutil.FlagErrorf("--session ends one session: leave out --all and --run-file")
	}
	if err := joinapi.CheckName(opts.session); err != nil {
		return cmdutil.FlagErrorf("%v", err)
	}
	return nil
}

// endSession ends a session of "dapr run --join" on the given apps, or on all apps of the namespace.
func endSession(ctx context.Context, opts *stopOptions) error {
	client, err := opts.Cluster()
	if err != nil {
		return err
	}
	namespace := tenant.Namespace(client, opts.clusterNamespace)
	pods, err := tenant.Apps(ctx, client, namespace)
	if err != nil {
		return err
	}
	pods = slices.DeleteFunc(pods, func(pod kubernetes.App) bool { return len(opts.appIDs) > 0 && !slices.Contains(opts.appIDs, pod.ID) })
	account, host := join.User(opts.Env.Get)
	had, err := joinpods.End(ctx, client, pods, opts.Env.Get("DAPR_API_TOKEN"), opts.session, account+"@"+host)
	for i, pod := range pods {
		if !had[i] || slices.Contains(opts.stopped, pod.ID) {
			continue
		}
		opts.stopped = append(opts.stopped, pod.ID)
		if !cmdutil.IsData(opts.output) {
			opts.Status.Success("ended the session %s of the app %s", opts.session, pod.ID)
		}
	}
	if err == nil && len(opts.stopped) == 0 {
		return fmt.Errorf(`found no session %s in the namespace %s; "dapr list -k" shows the sessions`, opts.session, namespace)
	}
	return err
}
