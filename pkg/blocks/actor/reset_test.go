package actor

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// reply is an app's response to a request of a reset. The status 0 breaks the connection.
type reply struct {
	status int
	body   string
}

// resetApp responds to the requests of a reset, and counts its deactivations.
type resetApp struct {
	// cart is for the methods of a cart, other for those of any other type, and config for /dapr/config.
	cart, other, config reply
	// hasCalled is what the cart's state provider says about its calls of the sidecar. If it is empty, the cart has no provider.
	hasCalled string
	// parsed has the content types for which the app has a body parser.
	parsed []string
	// outage is how many of the first requests get 502.
	outage int32

	requests, deactivations atomic.Int32
	knownJavaScript         atomic.Bool
}

func (a *resetApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response := a.other
	switch {
	case a.requests.Add(1) <= a.outage:
		response = reply{http.StatusBadGateway, ""}
	case r.Method == http.MethodDelete:
		a.deactivations.Add(1)
		return
	case r.URL.Path == configPath:
		response = a.config
	case r.Header.Get("Content-Encoding") != "" && slices.Contains(a.parsed, r.Header.Get("Content-Type")):
		response = reply{http.StatusUnsupportedMediaType, "unsupported content encoding"}
	case a.hasCalled != "" && path.Base(r.URL.Path) == "getStateProvider":
		response = reply{http.StatusOK, `{"actorClient":{"actor":{"client":{"isInitialized":` + a.hasCalled + `}}}}`}
	case strings.HasPrefix(r.URL.Path, "/actors/Cart/ada/method/"):
		response = a.cart
	}
	if response.status == 0 {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(response.status)
	_, _ = io.WriteString(w, response.body)
}

func (a *resetApp) reset(t *testing.T) error {
	t.Helper()
	server := httptest.NewServer(a)
	defer server.Close()
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	defer channel.Close()
	return httpCallbacks{app: channel, maxBody: 1024, knownJavaScript: &a.knownJavaScript}.reset(t.Context(), Ref{Type: "Cart", ID: "ada"})
}

var (
	thrownError = reply{http.StatusInternalServerError, "{}"}
	cartConfig  = reply{http.StatusOK, `{"entities":["Cart"]}`}
)

// javaScriptSDK returns an app with that SDK, whose carts respond so.
func javaScriptSDK(cart reply) *resetApp {
	parsed := []string{"text/plain", "application/octet-stream", "application/json", "application/cloudevents+json"}
	return &resetApp{cart: cart, other: thrownError, config: cartConfig, parsed: parsed}
}

func TestAResetLocksNoAppOut(t *testing.T) {
	unknown, notFound := reply{http.StatusInternalServerError, `{"error":"unknown method"}`}, reply{http.StatusNotFound, ""}
	unavailable, accepted := reply{http.StatusServiceUnavailable, ""}, reply{http.StatusOK, ""}
	active, parsingAll := javaScriptSDK(thrownError), javaScriptSDK(thrownError)
	active.hasCalled = "true"
	parsingAll.parsed = append(parsingAll.parsed, unknownContentType)
	for name, a := range map[string]*resetApp{
		"the JavaScript SDK":                active,
		"another SDK":                       {cart: unknown, other: unknown},
		"an app without the route":          {cart: notFound},
		"an app that accepts all calls":     {cart: accepted, other: accepted},
		"Express with a route for carts":    {cart: thrownError, other: notFound},
		"Express that sends all errors":     {cart: thrownError, other: thrownError, parsed: []string{"application/json", "application/octet-stream"}},
		"Express that parses all bodies":    parsingAll,
		"an app that breaks unknown calls":  {config: cartConfig},
		"an app that rejects them with 503": {cart: unavailable, other: unavailable, config: cartConfig},
	} {
		require.NoError(t, a.reset(t), name)
		require.EqualValues(t, 1, a.deactivations.Load(), name)
	}
}

func TestAnInstanceThatHasNotUsedItsStateStays(t *testing.T) {
	a := javaScriptSDK(thrownError)
	a.hasCalled = "false"
	require.NoError(t, a.reset(t))
	require.Zero(t, a.deactivations.Load())
}

func TestOnlyAnInstanceThatMayBeNewExplainsAClosedPort(t *testing.T) {
	channel, err := app.New(app.Options{Port: 1, PortIsTaken: func() bool { return true }})
	require.NoError(t, err)
	defer channel.Close()
	h, cart := httpCallbacks{app: channel}, Ref{Type: "Cart", ID: "ada"}
	require.ErrorIs(t, h.drop(t.Context(), cart, ageUnknown), errCrashed)
	require.NotErrorIs(t, h.drop(t.Context(), cart, mayBeStale), errCrashed, "a proxy may have ended")
}

func TestTheJavaScriptSDKNeverGetsTheDeactivationOfAFailedActor(t *testing.T) {
	for name, failure := range map[string]reply{
		"an Error":                 thrownError,
		"an Error with properties": {http.StatusInternalServerError, `{"code":"ECONNREFUSED"}`},
		"a thrown string":          {http.StatusOK, "the database is down"},
		"no response":              {},
	} {
		for outage := range int32(5) { // a proxy comes back at any point of the reset
			a := javaScriptSDK(failure)
			a.outage = outage
			var err error
			for range 4 {
				err = a.reset(t)
				require.Error(t, err, name)
			}
			require.Equal(t, failure.status != 0, errors.Is(err, host.ErrActivation), name)
			require.Zero(t, a.deactivations.Load(), name)
		}
	}
}

func TestAnAppThatCannotBeAskedGetsNoDeactivation(t *testing.T) {
	limited, away := reply{http.StatusTooManyRequests, ""}, reply{http.StatusBadGateway, ""}
	known := &resetApp{config: cartConfig}
	known.knownJavaScript.Store(true)
	for name, a := range map[string]*resetApp{
		"a proxy without its app":           {cart: away, other: away, config: away},
		"broken connections":                {},
		"a rate limit":                      {cart: limited, other: limited, config: cartConfig},
		"an SDK that has been reset before": known,
	} {
		require.False(t, host.Confirms(a.reset(t)), name)
		require.Zero(t, a.deactivations.Load(), name)
	}
}
