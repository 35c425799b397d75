package doctor

import (
	"context"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/installer/migration"
)

// checkMigration finds a migration from Dapr that is not finished. It comes first, because it explains most other findings.
func checkMigration(ctx context.Context, s *snapshot) ([]Finding, error) {
	foreign, err := installation.FindForeign(ctx, s.Client.Clientset, "")
	if forbidden(err) {
		foreign, err = installation.FindForeign(ctx, s.Client.Clientset, s.namespace)
	}
	var found []Finding
	for _, plane := range foreign {
		if plane.Operator != nil {
			continue
		}
		f := problem("the migration from Dapr in the namespace %s is not finished", plane.Namespace).
			WithFix("unless it still runs, continue it: dapr migrate -k -n %s", plane.Namespace)
		state, err := migration.Unfinished(ctx, s.Client, plane.Namespace)
		if err != nil {
			state = err.Error()
		}
		state, _, _ = strings.Cut(state, "\n") // the other lines are commands
		found = append(found, f.WithEffect(strings.TrimSuffix(state, ".")))
	}
	if forbidden(err) {
		return nil, nil // checkCluster says that the results are incomplete
	}
	return found, err
}
