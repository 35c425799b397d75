package transfer

import (
	"context"
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// Taking a snapshot and reading it are two requests, so that the CLI can read the scheduler right after the first. A
// snapshot that is never read ends with the transfer sidecar.

func (t *transfer) takeSnapshot(w http.ResponseWriter, r *http.Request, s *store.Store) error {
	if s.Can.Snapshotter == nil {
		return errNoSnapshot(s)
	}
	snapshot, err := outbound.Call(r.Context(), s.Target, store.OpKeys, s.Can.Snapshotter.Snapshot)
	if err != nil {
		return apierror.New("ERR_STATE_TRANSFER", http.StatusInternalServerError, codes.Internal, "cannot take a snapshot: %w", err)
	}
	if former, found := t.snapshots.Swap(s.Name, snapshot); found {
		former.(driver.Snapshot).Close(r.Context())
	}
	return httpapi.Empty(w)
}

func (t *transfer) serveSnapshot(w http.ResponseWriter, r *http.Request, s *store.Store) error {
	taken, found := t.snapshots.LoadAndDelete(s.Name)
	if !found {
		return errNoSnapshot(s)
	}
	snapshot := taken.(driver.Snapshot)
	defer snapshot.Close(context.WithoutCancel(r.Context()))
	return t.export(w, r, s, snapshot)
}

func errNoSnapshot(s *store.Store) error {
	return apierror.New(stateerr.CodeMalformed, http.StatusBadRequest, codes.InvalidArgument, "the state store %s has no snapshot: export again", s.Name)
}
