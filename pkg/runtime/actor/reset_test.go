package actor

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// reply is an app's response to a probe. The status 0 breaks the connection.
type reply struct {
	status int
	body   string
}

// probedApp responds to the probes of a cart and of any other type, and counts its deactivations.
type probedApp struct {
	cart, other   reply
	deactivations atomic.Int32
}

func (a *probedApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodDelete {
		a.deactivations.Add(1)
		return
	}
	response := a.other
	if strings.HasPrefix(r.URL.Path, "/actors/Cart/ada/method/") {
		response = a.cart
	}
	if response.status == 0 {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("X-Powered-By", "Express")
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(response.status)
	_, _ = io.WriteString(w, response.body)
}

// reset resets the cart of an app whose probes have this history.
func (a *probedApp) reset(t *testing.T, history *probeHistory) error {
	t.Helper()
	server := httptest.NewServer(a)
	defer server.Close()
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	defer channel.Close()
	return httpCallbacks{app: channel, maxBody: 1024, probes: history}.reset(t.Context(), Ref{Type: "Cart", ID: "ada"})
}

var thrownError = reply{http.StatusInternalServerError, "{}"}

func TestAResetDeactivatesUnlessTheAppCouldCrash(t *testing.T) {
	noMethod := reply{http.StatusInternalServerError, `{"error":"unknown method"}`}
	for name, c := range map[string]struct {
		cart, other   reply
		deactivations int32
	}{
		"the JavaScript SDK":                        {reply{http.StatusOK, "Cart"}, thrownError, 1},
		"the JavaScript SDK, whose hook has thrown": {thrownError, thrownError, 0},
		"another SDK":                               {noMethod, noMethod, 1},
		"Express without an SDK":                    {thrownError, reply{http.StatusNotFound, ""}, 1},
		"an app without the route":                  {reply{http.StatusNotFound, ""}, reply{}, 1},
		"a proxy without its app":                   {reply{http.StatusBadGateway, ""}, reply{}, 0},
		"a broken connection":                       {reply{}, reply{}, 0},
		"a connection that breaks later":            {thrownError, reply{}, 0},
	} {
		a := &probedApp{cart: c.cart, other: c.other}
		err := a.reset(t, new(probeHistory))
		require.Equal(t, c.deactivations, a.deactivations.Load(), name)
		require.Equal(t, c.deactivations == 0, err != nil, name)
	}
}

func TestFailingProbesLockNoAppOut(t *testing.T) {
	for _, response := range []reply{thrownError, {}, {http.StatusServiceUnavailable, ""}} {
		a, history := &probedApp{cart: response, other: response}, new(probeHistory)
		require.Error(t, a.reset(t, history))
		history.failingSince = history.failingSince.Add(-probePatience)
		for range 2 {
			require.NoError(t, a.reset(t, history))
		}
		require.EqualValues(t, 2, a.deactivations.Load())
	}
}

func TestAKnownJavaScriptAppNeverGetsTheDeactivationOfAFailedActor(t *testing.T) {
	history := &probeHistory{failingSince: time.Now().Add(-time.Hour)}
	require.NoError(t, (&probedApp{cart: reply{http.StatusOK, "Cart"}}).reset(t, history))
	failing := &probedApp{cart: thrownError, other: thrownError}
	require.ErrorIs(t, failing.reset(t, history), host.ErrActivation)
	require.Zero(t, failing.deactivations.Load())
}
