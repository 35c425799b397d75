package outbound

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestWhichErrorsBecomeSymptoms(t *testing.T) {
	cause := errors.New("no")
	for name, c := range map[string]struct {
		kind      symptom.Kind
		err       error
		isSymptom bool
	}{
		"an ETag conflict":           {symptom.Component, contrib.NewETagError(contrib.ETagMismatch, cause), false},
		"a malformed ETag":           {symptom.Component, contrib.NewETagError(contrib.ETagInvalid, cause), true},
		"a missing secret":           {symptom.Component, errclass.MarkMissing(cause), false},
		"a missing index":            {symptom.Component, errclass.Mistake.Mark(status.Error(codes.NotFound, "no")), false},
		"a broker without the topic": {symptom.Component, status.Error(codes.NotFound, "no"), true},
		"an app that is away":        {symptom.Events, errclass.AppAway.Mark(cause), false},
		"an app that fails":          {symptom.Events, cause, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := diagnostics.New(telemetry.Discard())
			target := &Target{recorded: recorded{r, symptom.Subject{Kind: c.kind}}}
			for range 3 {
				assert.ErrorIs(t, Do(t.Context(), target, 0, func(context.Context) error { return c.err }), c.err)
			}
			time.Sleep(symptom.Patience)
			assert.Equal(t, c.isSymptom, len(r.Report(t.Context()).Symptoms) == 1, name)
		})
	}
}

func TestAComponentThatServesNoCallIsASymptom(t *testing.T) {
	hang := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	miss := func(context.Context) error { return errclass.MarkMissing(errors.New("no secret stripe")) }
	conflict := func(context.Context) error { return contrib.NewETagError(contrib.ETagMismatch, errors.New("no")) }
	for name, c := range map[string]struct {
		call                     func(context.Context) error
		isOwn, isSymptom, always bool
	}{
		"callers give up":                   {call: hang, isSymptom: true, always: true},
		"a secret is missing":               {call: miss, isSymptom: true},
		"the sidecar polls for a password":  {call: miss, isOwn: true},
		"a standby loses each ETag contest": {call: conflict},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := diagnostics.New(telemetry.Discard())
			target := &Target{recorded: recorded{r, symptom.Subject{Kind: symptom.Component}}, isWatched: true}
			if c.isOwn {
				target = target.Unwatched()
			}
			for range 4 {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, cancel)
				assert.Error(t, Do(ctx, target, 0, c.call))
				assert.NoError(t, Do(t.Context(), target, 1, func(context.Context) error { return nil }), "another operation hides nothing")
				time.Sleep(10 * time.Second)
			}
			found := r.Report(t.Context()).Symptoms
			if assert.Equal(t, c.isSymptom, len(found) == 1, name) && c.isSymptom {
				assert.Equal(t, c.always, found[0].Always, name)
			}
		})
	}
}
