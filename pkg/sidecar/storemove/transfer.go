package storemove

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Transfer has the routes of a transfer sidecar. Whoever has the API token may use them.
type Transfer struct {
	app    App
	signer *signing.Signer
	alive  chan struct{}
	// signable is nil unless the import signs unsigned histories.
	signable atomic.Pointer[record.SignableCheck]
}

var _ block.HTTP = (*Transfer)(nil)

// NewTransfer returns a Transfer that refuses the histories that signer could not verify.
func NewTransfer(app App, signer *signing.Signer) *Transfer {
	return &Transfer{app: app, signer: signer, alive: make(chan struct{}, 1)}
}

// AwaitCLI returns an error when the CLI has gone silent, and nil when ctx ends.
func (t *Transfer) AwaitCLI(ctx context.Context) error {
	for timeout := stateapi.FirstAliveTimeout; ; timeout = stateapi.AliveTimeout {
		select {
		case <-t.alive:
		case <-ctx.Done():
			return nil
		case <-time.After(timeout):
			return fmt.Errorf("the command that started this transfer sidecar has been silent for %s", timeout)
		}
	}
}

// Routes implements block.HTTP.
func (t *Transfer) Routes() []httpapi.Route {
	put := func(compareOnly bool) httpapi.HandlerFunc {
		return withJSON(func(ctx context.Context, batch stateapi.EntriesBatch) (stateapi.EntriesResult, error) {
			return t.put(ctx, stateapi.PutCall{EntriesBatch: batch, CompareOnly: compareOnly})
		})
	}
	rows := t.app.States.TransferRoutes(t.checkWorkflowRow)
	return append(slices.Concat(rows, t.backupRoutes()),
		transferRoute("KeepTransferAlive", stateapi.AlivePath, func(w http.ResponseWriter, _ *http.Request) error {
			goroutine.Wake(t.alive)
			return httpapi.Empty(w)
		}),
		transferRoute("ReadEntries", stateapi.ReadEntriesPath, withJSON(t.read)),
		transferRoute("MatchScheduler", stateapi.MatchSchedulerPath, withJSON(t.match)),
		transferRoute("CompareEntries", stateapi.CompareEntriesPath, put(true)),
		transferRoute("WriteEntries", stateapi.WriteEntriesPath, put(false)),
		transferRoute("ReadTargetEntries", stateapi.TargetEntriesPath, withJSON(t.readTarget)),
		transferRoute("DeleteEntries", stateapi.DeleteEntriesPath, withJSON(t.deleteEntries)),
		transferRoute("AllowUnsignedHistories", stateapi.AllowUnsignedPath, onActorStore(t.allowUnsigned)),
		transferRoute("SignHistories", stateapi.SignPath, withJSON(t.sign)),
		transferRoute("BeginImport", stateapi.BeginImportPath, onActorStore(t.begin)),
		transferRoute("FinishImport", stateapi.FinishImportPath, t.serveFinish),
		transferRoute("GetImportStatus", stateapi.ImportStatusPath, t.serveStatus),
	)
}

func transferRoute(name, path string, h httpapi.HandlerFunc) httpapi.Route {
	return httpapi.Route{Methods: []string{http.MethodPost}, Path: path, Group: "state", Version: "v1alpha1", Name: name, Handler: h, Untraced: true}
}

func (t *Transfer) serveStatus(w http.ResponseWriter, r *http.Request) error {
	finished, err := t.app.States.ImportFinished(r.Context())
	if err != nil && !errors.Is(err, state.ErrNoActorStore) {
		return explain(err)
	}
	return httpapi.WriteJSON(w, http.StatusOK, stateapi.ImportStatus{Finished: finished})
}

func withJSON[Request, Response any](serve func(context.Context, Request) (Response, error)) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		var req Request
		if err := httpapi.DecodeJSON(r, &req); err != nil {
			return err
		}
		response, err := serve(r.Context(), req)
		if err != nil {
			return explain(err)
		}
		return httpapi.WriteJSON(w, http.StatusOK, response)
	}
}

// onActorStore returns a handler that has nothing to do for an app without an actor store.
func onActorStore(serve func(context.Context) error) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		if err := serve(r.Context()); err != nil && !errors.Is(err, state.ErrNoActorStore) {
			return explain(err)
		}
		return httpapi.Empty(w)
	}
}

func explain(err error) error {
	text := status.Convert(err).Message()
	switch {
	case errors.As(err, new(*apierror.Error)):
		return err
	case status.Code(err) == codes.InvalidArgument:
		return apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, "%s", text)
	case capability.Entries.Missing(err):
		text = `the scheduler is too old to move an app's jobs and reminders: run "dapr upgrade -k" or, self-hosted, stop all apps so that it restarts`
	}
	return apierror.New("ERR_STATE_TRANSFER", http.StatusInternalServerError, codes.Internal, "%s", text)
}

func (t *Transfer) read(ctx context.Context, q stateapi.EntriesQuery) (page stateapi.EntriesPage, _ error) {
	storeID, err := t.app.storeID(ctx, false)
	if err == nil {
		err = t.app.States.CheckImport(ctx) // otherwise half of the data would pass for a whole export
	}
	if err != nil && !errors.Is(err, state.ErrNoActorStore) {
		return page, err
	}
	if t.app.Scheduler == nil {
		page.Warnings = []string{"jobs, reminders and delayed events are left out: " + t.app.WhyNoScheduler}
		return page, nil
	}
	return t.list(ctx, storeID, q)
}

func (t *Transfer) list(ctx context.Context, storeID string, q stateapi.EntriesQuery) (page stateapi.EntriesPage, err error) {
	owner, err := t.app.owner(storeID)
	if err != nil {
		return page, err
	}
	call := stateapi.ListCall{Owner: owner, EntriesQuery: q}
	page, err = schedulerapi.Call[stateapi.EntriesPage](ctx, t.app.Scheduler.Retrying(), schedulerapi.EntriesList, call)
	if err != nil || q.After != "" {
		return page, err
	}
	match, err := t.match(ctx, stateapi.Origin{})
	page.UnknownStore = page.UnknownStore || match.Relation.LacksEntries()
	return page, err
}

func (t *Transfer) match(ctx context.Context, fallback stateapi.Origin) (stateapi.SchedulerMatch, error) {
	c, err := t.app.compareOrigins(ctx, fallback)
	if capability.Entries.Missing(err) {
		return stateapi.SchedulerMatch{}, nil
	}
	return stateapi.SchedulerMatch{Relation: c.relation(t.app.AcceptScheduler), Origin: c.current}, err
}

func (t *Transfer) put(ctx context.Context, call stateapi.PutCall) (result stateapi.EntriesResult, err error) {
	if len(call.Entries) == 0 && t.app.Scheduler == nil {
		return result, nil
	}
	if t.app.Scheduler == nil {
		return result, errors.New("the file has jobs, reminders or delayed events, but " + t.app.WhyNoScheduler)
	}
	var storeID string
	if slices.ContainsFunc(call.Entries, needsStore) {
		if storeID, err = t.app.storeID(ctx, !call.CompareOnly); err != nil {
			return result, fmt.Errorf("the file has timers or reminders, but %w", err)
		}
	}
	if call.Owner, err = t.app.owner(storeID); err != nil {
		return result, err
	}
	return schedulerapi.Call[stateapi.EntriesResult](ctx, t.app.Scheduler.Retrying(), schedulerapi.EntriesPut, call)
}

func needsStore(e stateapi.Entry) bool {
	return e.Key.ActorType != "" && !reservedactor.IsKind(e.Key.ActorType, reservedactor.Delayed)
}

// begin leaves no mark that finish could not remove, as with a scheduler that is too old.
func (t *Transfer) begin(ctx context.Context) error {
	if _, err := t.put(ctx, stateapi.PutCall{CompareOnly: true}); err != nil {
		return err
	}
	return t.app.States.BeginImport(ctx)
}

func (t *Transfer) serveFinish(w http.ResponseWriter, r *http.Request) error {
	var exported stateapi.Origin
	if err := httpapi.DecodeJSON(r, &exported); err != nil {
		return err
	}
	return onActorStore(func(ctx context.Context) error { return t.finish(ctx, exported) })(w, r)
}

// finish removes the mark last, so that a waiting sidecar finds the reminders bound to its store.
func (t *Transfer) finish(ctx context.Context, exported stateapi.Origin) error {
	if t.app.Scheduler != nil {
		storeID, err := t.app.storeID(ctx, true)
		if err != nil {
			return err
		}
		owner, err := t.app.owner(storeID)
		if err != nil {
			return err
		}
		call := stateapi.BindCall{Owner: owner, Imported: true}
		if _, err := schedulerapi.Call[stateapi.Binding](ctx, t.app.Scheduler.Retrying(), schedulerapi.EntriesBind, call); err != nil {
			return err
		}
		if err := t.noteScheduler(ctx, exported); err != nil {
			return err
		}
	}
	return t.app.States.FinishImport(ctx)
}

// noteScheduler makes the app warn if it starts with a scheduler that has not got the import. Only the app replaces a
// scheduler that the store or the export remembers, because an import cannot tell a new scheduler from a wrong one.
func (t *Transfer) noteScheduler(ctx context.Context, exported stateapi.Origin) error {
	switch c, err := t.app.compareOrigins(ctx, exported); {
	case capability.Entries.Missing(err):
		return nil
	case err != nil:
		return err
	case c.relation(t.app.AcceptScheduler).IsAnother():
		return t.app.rememberSplit(ctx, c)
	default:
		return t.app.remember(ctx, c)
	}
}
