package cmdutil

import (
	"context"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// OnlyPubSub returns the name of an app's pub/sub component, for a command without --pubsub. It is an error unless the app
// has exactly one.
func OnlyPubSub(ctx context.Context, client sidecarapi.Client, appID string) (string, error) {
	names, err := client.PubSubs(ctx)
	switch {
	case err != nil:
		return "", fmt.Errorf("find the pub/sub component of the app %s, which --pubsub can name: %w", appID, err)
	case len(names) == 1:
		return names[0], nil
	case len(names) > 1:
		return "", FlagErrorf("the app %s has several pub/sub components: choose one of %s with --pubsub", appID, strings.Join(names, ", "))
	}
	if why := client.WhyNo(instances.DefaultPubSub); why != "" {
		return "", fmt.Errorf("the app %s has no pub/sub component. %s", appID, why)
	}
	return "", fmt.Errorf(`the app %s has no pub/sub component: see "dapr components", and the scopes of the component`, appID)
}
