package delayedevents

import (
	"context"
	"errors"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
)

// Find is List with all sidecars of the source.
func Find(ctx context.Context, src source.Source, sel topics.Selection) Listing {
	running, _ := src.Sidecars(ctx, "") // without sidecars, the scheduler has the events
	return List(ctx, src, running, sel)
}

// Unread returns the Problems if the scheduler has not made up for them, and otherwise nil.
func (l Listing) Unread() error {
	if len(l.Problems) == 0 || l.Unreached == nil {
		return nil
	}
	return errors.New(strings.Join(l.Problems, "\n"))
}
