package kubeapi_test

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

var kind = schema.GroupResource{Resource: "toys"}

func newProcess() (*service.Process, *lockedbuffer.Buffer) {
	var out lockedbuffer.Buffer
	return &service.Process{Log: telemetry.NewLogger(&out, telemetry.LogOptions{}), Health: &service.Health{}}, &out
}

func TestAwaitOutlastsAnOutage(t *testing.T) {
	for _, failure := range []error{
		syscall.ECONNREFUSED, context.DeadlineExceeded, apierrors.NewServiceUnavailable("it is starting"),
		apierrors.NewTimeoutError("it is slow", 0), apierrors.NewTooManyRequests("it is busy", 1),
		apierrors.NewInternalError(syscall.EIO), apierrors.NewUnauthorized("it cannot check the token"),
	} {
		synctest.Test(t, func(t *testing.T) {
			p, out := newProcess()
			back := time.Now().Add(time.Hour)
			var health []string
			created := false
			got, err := kubeapi.Await(t.Context(), p, "Toy a", func(ctx context.Context) (string, error) {
				switch {
				case time.Now().Before(back):
					health = p.Health.NotReady()
					if failure == context.DeadlineExceeded { //nolint:errorlint // it selects the case
						<-ctx.Done()
					}
					return "", failure
				case !created: // the outage must not have used up the wait for the object
					created = true
					return "", apierrors.NewNotFound(kind, "a")
				}
				return "toy", nil
			})
			require.NoError(t, err)
			require.Equal(t, "toy", got)
			require.Less(t, time.Since(back), time.Minute)
			require.Equal(t, []string{"Toy a: " + failure.Error()}, health)
			require.Empty(t, p.Health.NotReady())
			require.Equal(t, 1, strings.Count(out.String(), "waiting for the API server, to read Toy a"), out.String())
		})
	}
}

func TestAwaitReturnsDecisions(t *testing.T) {
	for decision, wait := range map[error]time.Duration{
		apierrors.NewNotFound(kind, "a"):                 30 * time.Second,
		apierrors.NewForbidden(kind, "a", syscall.EPERM): 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newProcess()
			start := time.Now()
			_, err := kubeapi.Await(t.Context(), p, "Toy a", func(context.Context) (string, error) { return "", decision })
			require.ErrorIs(t, err, decision)
			require.Equal(t, wait, time.Since(start))
		})
	}
}

// A service that is stopped during an outage must exit with the code 0, which needs the context's error.
func TestAwaitEndsWithItsContext(t *testing.T) {
	p, _ := newProcess()
	ctx, cancel := context.WithCancel(t.Context())
	_, err := kubeapi.Await(ctx, p, "Toy a", func(context.Context) (string, error) {
		cancel()
		return "", syscall.ECONNREFUSED
	})
	require.ErrorIs(t, err, context.Canceled)
}
