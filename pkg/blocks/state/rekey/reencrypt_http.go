package rekey

import (
	"encoding/json"
	"errors"
	"net/http"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// pauseFactor is the pause after a batch, as a multiple of the time that the batch took. So the app has the store to
	// itself for five sixths of the time, however fast or busy the store is.
	pauseFactor = 5
	// maxPause limits that pause, and the wait for a client that reads nothing, because both delay a shutdown.
	maxPause = 5 * time.Second
)

// ServeReencrypt handles a request for stateapi.ReencryptPath.
func (svc *Service) ServeReencrypt(w http.ResponseWriter, r *http.Request) error {
	e := reencryption{service: svc}
	if err := httpapi.DecodeJSON(r, &e.ReencryptRequest); err != nil {
		return err
	}
	s, release, err := svc.stores.Acquire(e.Store)
	if err != nil {
		return err
	}
	e.store = s
	release()
	if err := e.check(); err != nil {
		return err
	}

	ctx := symptom.MarkIntrospection(r.Context())
	w.Header().Set("Content-Type", "application/x-ndjson")
	began := time.Now()
	err = e.run(ctx, func() error {
		if !e.NoPause {
			backoff.Sleep(ctx, min(pauseFactor*time.Since(began), maxPause))
		}
		if svc.stopping.Load() {
			return errors.New("the sidecar is shutting down")
		}
		began = time.Now()
		return errors.Join(ctx.Err(), writeProgress(w, stateapi.ReencryptProgress{ReencryptTotals: e.totals}))
	})
	svc.censuses.Delete(e.store) // A result that waits for "dapr doctor" is outdated.
	last := stateapi.ReencryptProgress{ReencryptTotals: e.totals, Done: err == nil}
	if err != nil {
		last.Error = err.Error()
	}
	svc.log.Info("re-encryption has ended", "component", e.Store, "rewritten", last.Rewritten, "complete", last.Done && len(last.Left) == 0)
	_ = writeProgress(w, last) // The client treats a missing last line as a failure.
	return nil
}

// check refuses a request that could lose a write, or make rows unreadable for another sidecar.
func (e *reencryption) check() error {
	s := e.store
	var why string
	switch {
	case s.Cipher == nil:
		why = "it has no primaryEncryptionKey; set one as a secretKeyRef"
	case e.KeyID != s.Sealer.Keys[0].ID.String() || e.Actors != s.ActorsSetting():
		why = "its primary key or encryptActorState differs from that of the request: run the command again"
	case !s.CanList():
		return stateerr.NoKeys(s.Name)
	case s.Shared && !e.Shared:
		why = "its keys lack the app's ID as their prefix, so other apps may use its values: give all of them the same primary key, and add --shared"
	case !s.Can.Has(contrib.FeatureETag) && !e.Force:
		why = "it has no etags, so a concurrent write could be lost: stop all writes, and add --force"
	default:
		return nil
	}
	return apierror.New(stateerr.CodeNotSupported, http.StatusConflict, codes.FailedPrecondition, "cannot re-encrypt the state store %s, because %s", s.Name, why)
}

func writeProgress(w http.ResponseWriter, progress stateapi.ReencryptProgress) error {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(maxPause))
	defer func() { _ = control.SetWriteDeadline(time.Time{}) }()
	err := json.NewEncoder(w).Encode(progress)
	_ = control.Flush() // The writer of a middleware may not support it.
	return err
}
