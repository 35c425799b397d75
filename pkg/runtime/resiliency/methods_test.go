package resiliency_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const broken = resiliency.StatusError(500)

// guardedApp is an app whose breakers open after three failures.
type guardedApp struct {
	rules   *resiliency.Rules
	metrics *telemetry.Metrics
}

func newGuardedApp(t *testing.T) guardedApp {
	t.Helper()
	metrics := telemetry.NewMetrics("app")
	rules := resiliency.NewRules("", metrics, telemetry.Discard())
	require.NoError(t, rules.Apply(t.Context(), settings(t, `{policies: {circuitBreakers: {b: {trip: consecutiveFailures >= 3, timeout: 10s}}},
		targets: {apps: {a: {circuitBreaker: b, circuitBreakerCacheSize: 15}}}}`)))
	return guardedApp{rules, metrics}
}

// admitted tries ten calls with the result, and returns how many were made. Each call has another {id}.
func (a guardedApp) admitted(method string, result error) (n int) {
	for i := range 10 {
		p := a.rules.ForMethod("a", strings.ReplaceAll(method, "{id}", strconv.Itoa(i)))
		if done, err := p.Breaker.Allow(); err == nil {
			done(p.ForBreaker(result))
			n++
		}
	}
	return n
}

func (a guardedApp) showsOpen() bool {
	w := httptest.NewRecorder()
	a.metrics.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	_, gauges, _ := strings.Cut(w.Body.String(), "TYPE dapr_resiliency_cb_state")
	gauges, _, _ = strings.Cut(gauges, "#")
	return strings.Contains(gauges, `status="open",target="app_a"} 1`)
}

func TestBrokenMethodBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newGuardedApp(t)
		require.Equal(t, 3, a.admitted("report", broken))
		require.Equal(t, 10, a.admitted("pay/{id}", nil))
		require.Zero(t, a.admitted("/report", nil))
		require.True(t, a.showsOpen())

		a.admitted("cart/{id}", nil)
		a.admitted("order/{id}", nil)
		require.False(t, a.showsOpen(), "only 15 breakers are kept")
	})
}

func TestAppThatIsDownOpensItsBreakerWhateverThePaths(t *testing.T) {
	for failure, want := range map[error]int{errclass.NotSent.Mark(errors.New("refused")): 3, broken: 4, context.DeadlineExceeded: 4} {
		synctest.Test(t, func(t *testing.T) {
			a := newGuardedApp(t)
			a.admitted("pay", nil)
			require.Equal(t, want, a.admitted("order/{id}", failure), failure)
			require.True(t, a.showsOpen())
			require.Equal(t, 10, a.admitted("pay", nil), "a method that works is not blocked")
			require.Equal(t, 1, a.admitted("pay", failure))

			time.Sleep(11 * time.Second)
			require.Equal(t, 1, a.admitted("cart/{id}", failure))
			time.Sleep(11 * time.Second)
			require.Equal(t, 10, a.admitted("order/{id}", nil))
			require.False(t, a.showsOpen())
		})
	}
}

func TestOnlyFailuresOfTheTargetOpenABreaker(t *testing.T) {
	a := newGuardedApp(t)
	for _, err := range []error{resiliency.StatusError(404), resiliency.StatusError(3), context.Canceled, admission.Excused(broken), errclass.NotSent.Mark(admission.ErrBusy)} {
		require.Equal(t, 10, a.admitted("pay", err), err)
		require.Equal(t, 10, a.admitted("order/{id}", err), err)
	}
}
