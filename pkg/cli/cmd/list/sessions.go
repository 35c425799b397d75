package list

import (
	"context"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/joinpods"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// sessionsOf returns the sessions of each pod. It warns once if some are not known.
func sessionsOf(ctx context.Context, opts *listOptions, client *kubernetes.Client, apps []kubernetes.App) [][]joinapi.Info {
	sessions, err := joinpods.Sessions(ctx, client, apps, opts.Env.Get("DAPR_API_TOKEN"))
	if err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n")
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "Sessions may be missing from the list: %s", first)
	}
	return sessions
}

func describe(sessions []joinapi.Info) string {
	var all []string
	for _, s := range sessions {
		note := ""
		switch {
		case s.IsApp:
			note = ", not deployed"
		case s.TakeAll:
			note = ", takes all"
		}
		all = append(all, s.Name+" ("+s.Who()+note+")")
	}
	return strings.Join(all, ", ")
}
