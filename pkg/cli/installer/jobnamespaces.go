package installer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// JobNamespaces returns the sorted namespaces that have a job or a reminder. It reads only one of each kind per namespace.
func JobNamespaces(ctx context.Context, admin schedulerapi.Admin) ([]string, error) {
	var names []string
	for request := (schedulerapi.ListRequest{Limit: 1}); ; {
		page, err := admin.List(ctx, request)
		if err != nil {
			return nil, fmt.Errorf("list the scheduler's jobs: %w", err)
		}
		request.After = page.Next
		for _, r := range page.Records {
			names = append(names, r.Key.Namespace)
			kind, _, _ := strings.Cut(r.Key.String(), schedulerapi.Separator)
			// "}" follows "|", so this text sorts after all keys with the prefix.
			request.After = strings.TrimSuffix(schedulerapi.Prefix(schedulerapi.Kind(kind), r.Key.Namespace), "|") + "}"
		}
		if page.Next == "" {
			slices.Sort(names)
			return slices.Compact(names), nil
		}
	}
}
