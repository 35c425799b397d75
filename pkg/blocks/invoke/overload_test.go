package invoke

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestCallsThatWaitForABusyAppAreLimitedByBytes(t *testing.T) {
	var handled atomic.Int32
	address, err := url.Parse(serve(t, func(http.ResponseWriter, *http.Request) { handled.Add(1) }))
	require.NoError(t, err)
	port, _ := strconv.Atoi(address.Port())
	channel, err := app.New(app.Options{Port: port, MaxConcurrency: 1})
	require.NoError(t, err)
	defer channel.Close()
	dir := t.TempDir()
	shop := start(t, dir, "shop", withRules(t, "{}"), func(o *Options) {
		o.App = channel
		o.Rules.Load = admission.NewLoad(2<<20, nil) // two of the calls can wait
		o.Rules.Load.Memory().Measure = func() memory.Usage { return memory.Usage{Live: 2 << 20} }
	})

	for _, from := range []*stack{shop, start(t, dir, "caller")} {
		release, err := channel.Reserve(t.Context())
		require.NoError(t, err)
		release = sync.OnceFunc(release)
		t.Cleanup(release)
		responses := make(chan string, 3)
		for range cap(responses) {
			go func() {
				resp, text := call(t, http.MethodPost, from.url+"/v1.0/invoke/shop/method/m", strings.Repeat("x", 20_000))
				responses <- resp.Status + ", " + resp.Header.Get("Retry-After") + text
			}()
		}
		eventually.True(t, func() bool { return len(responses) > 0 }, "a call is refused")
		require.Regexp(t, "^429 Too Many Requests, 1.*ERR_OVERLOADED.*--app-max-concurrency", <-responses)
		release()
		for range 2 {
			require.Equal(t, "200 OK, ", <-responses)
		}
		require.EqualValues(t, 2, handled.Swap(0))
	}
}
