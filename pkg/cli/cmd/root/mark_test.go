package root

import (
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func TestSessionMarksCallsAndEvents(t *testing.T) {
	baggage := make(chan []string, 10)
	sidecar := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { baggage <- r.Header["Baggage"] }))
	defer sidecar.Close()
	p := newPerson(t)
	app, err := instances.Register(p.layout().Instances(), instances.Instance{AppID: "shop", PID: 1, HTTPPort: sidecar.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	defer app.Close()

	for _, command := range [][]string{{"invoke", "-a", "shop", "-m", "order"}, {"publish", "-i", "shop", "-p", "pubsub", "-t", "orders"}} {
		_, errOut, code := p.run(command...)
		require.Zero(t, code, errOut)
		require.Empty(t, <-baggage)

		_, errOut, code = p.run(slices.Concat(command, []string{"--session", "cart-fix"})...)
		require.Zero(t, code, errOut)
		require.Equal(t, []string{"dapr-session=cart-fix"}, <-baggage)

		_, errOut, code = p.run(slices.Concat(command, []string{"--session", "a,b=c"})...)
		require.NotZero(t, code)
		require.Contains(t, errOut, `--session: the session name "a,b=c" is not valid`)
		require.Empty(t, baggage)
	}
}
