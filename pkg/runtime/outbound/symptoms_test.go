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
