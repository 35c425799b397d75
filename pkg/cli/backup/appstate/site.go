// Package appstate exports and imports the state of an app: the rows of its state stores, and its entries in the
// scheduler. The CLI opens neither of them. It streams through a transfer sidecar, which has the app's identity and
// components, but runs nothing of the app.
package appstate

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// Site is where one app lives: this machine, or a namespace of a cluster.
type Site interface {
	// Writers returns what could change the app's state at this moment: the app's own sidecars, and those of other
	// apps that have one of sharedStores. These are the names of the components whose key prefix is not the app's ID.
	// Transfer sidecars do not count. Writers is called before Start, and then every few seconds.
	Writers(ctx context.Context, sharedStores []string) ([]Writer, error)
	// Start starts the transfer sidecar, and returns a client that has its API token and allows concurrent calls.
	// The components may still be opening. Start is called at most once. The sidecar must end by itself if the CLI is
	// killed.
	Start(ctx context.Context) (sidecarapi.Client, error)
	// Close ends the transfer sidecar, if there is one, also after Start has failed. If the sidecar has ended by itself,
	// the error says why.
	Close(ctx context.Context) error
}

// Writer is something that could change the state of an app.
type Writer struct {
	// Name is a noun phrase, such as "the pod shop-7d9f-x2".
	Name string
	// Stop is the command that stops the writer, or "".
	Stop string
	// OtherNamespace is set for the same app in another namespace, whose components only look like those of the site.
	OtherNamespace string
}

// filteredSite is a site without the writers that cannot disturb a transfer.
type filteredSite struct {
	Site

	harmless func(Writer) bool
}

func (s filteredSite) Writers(ctx context.Context, sharedStores []string) ([]Writer, error) {
	writers, err := s.Site.Writers(ctx, sharedStores)
	return slices.DeleteFunc(slices.Clone(writers), s.harmless), err
}
