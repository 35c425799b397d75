package state

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/observability/introspection"
	"github.com/hyperdapr/dapr/pkg/internal/security/keyusage"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

const (
	// pauseFactor is the pause after a batch, as a multiple of the time that the batch took. So the app has the store to
	// itself for five sixths of the time, however fast or busy the store is.
	pauseFactor = 5
	// maxPause limits that pause, and the wait for a client that reads nothing, because both delay a shutdown.
	maxPause = 5 * time.Second
)

// EndStreams ends each re-encryption after its current batch.
func (b *Block) EndStreams() { b.stopping.Store(true) }

// serveReencrypt handles a request for keyusage.ReencryptPath.
func (b *Block) serveReencrypt(w http.ResponseWriter, r *http.Request) error {
	e := reencryption{block: b}
	if err := httpapi.DecodeJSON(r, &e.Request); err != nil {
		return err
	}
	open, err := b.open(e.Store)
	if err != nil {
		return err
	}
	e.store = open.Component
	open.Release()
	if err := e.check(); err != nil {
		return err
	}

	ctx := introspection.Mark(r.Context())
	w.Header().Set("Content-Type", "application/x-ndjson")
	began := time.Now()
	err = e.run(ctx, func() error {
		if !e.NoPause {
			backoff.Sleep(ctx, min(pauseFactor*time.Since(began), maxPause))
		}
		if b.stopping.Load() {
			return errors.New("the sidecar is shutting down")
		}
		began = time.Now()
		return errors.Join(ctx.Err(), writeProgress(w, keyusage.Progress{Totals: e.totals}))
	})
	b.censuses.Delete(e.store) // A result that waits for "dapr doctor" is outdated.
	last := keyusage.Progress{Totals: e.totals, Done: err == nil}
	if err != nil {
		last.Error = err.Error()
	}
	b.log.Info("re-encryption has ended", "component", e.Store, "rewritten", last.Rewritten, "complete", last.Done && len(last.Left) == 0)
	_ = writeProgress(w, last) // The client treats a missing last line as a failure.
	return nil
}

// check refuses a request that could lose a write, or make rows unreadable for another sidecar.
func (e *reencryption) check() error {
	s := e.store
	var why string
	switch {
	case s.cipher == nil:
		why = "it has no primaryEncryptionKey: set one as a secretKeyRef"
	case e.KeyID != s.sealer.keys[0].ID.String() || e.Actors != s.actorsSetting():
		why = "its primary key or encryptActorState differs from that of the request: run the command again"
	case !s.canList():
		return errNoKeys(s.name)
	case s.shared && !e.Shared:
		why = "its keys lack the app's ID as their prefix, so other apps may use its values: give all of them the same primary key, and add --shared"
	case !slices.Contains(s.features, contrib.FeatureETag) && !e.Force:
		why = "it has no etags, so a concurrent write could be lost: stop all writes, and add --force"
	default:
		return nil
	}
	return apierror.New(codeNotSupported, http.StatusConflict, codes.FailedPrecondition, "cannot re-encrypt the state store %s, because %s", s.name, why)
}

func writeProgress(w http.ResponseWriter, progress keyusage.Progress) error {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(maxPause))
	defer func() { _ = control.SetWriteDeadline(time.Time{}) }()
	err := json.NewEncoder(w).Encode(progress)
	_ = control.Flush() // The writer of a middleware may not support it.
	return err
}
