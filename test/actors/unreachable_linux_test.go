package actors

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestFiringsThatCannotReachTheAppUseUpNoRetry(t *testing.T) {
	t.Parallel()
	app, jobs := &cartApp{config: cartTypes}, make(chan string, 10)
	s := hostCarts(rig.NewMachine(t), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // each firing needs a file descriptor
		if job, ok := strings.CutPrefix(r.URL.Path, "/job/"); ok {
			jobs <- job
		}
		app.ServeHTTP(w, r)
	}), rig.Given{Args: []string{"--log-level", "debug"}})
	s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	s.Call("POST", "/v1.0/jobs/first", `{"dueTime":"0s"}`).Is(t, 204, "")
	require.Equal(t, "first", rig.Next(t, jobs))

	restore := s.ExhaustDescriptors()
	const withoutRetries = `{"dueTime":"0s","failurePolicy":{"drop":{}}}`
	s.Call("POST", carts+"a/reminders/overdue", withoutRetries).Is(t, 204, "")
	s.Call("POST", "/v1.0/jobs/close-the-month", withoutRetries).Is(t, 204, "")
	s.WaitLog("the sidecar cannot connect to the app on 127.0.0.1")
	s.WaitLog(`the job \"close-the-month\" goes back to the scheduler`)
	s.WaitLog("a firing of a reminder goes back to the scheduler")
	restore()
	require.Equal(t, "close-the-month", rig.Next(t, jobs))
	app.await(t, 1, "PUT /actors/Cart/a/method/remind/overdue")
}
