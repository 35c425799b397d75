package components

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// bound is an open binding with its app.
type bound struct {
	*binding.Block
	url    string
	log    lockedbuffer.Buffer
	events <-chan event
	// processed has the events that gets has responded with success.
	processed []string
}

func openBinding(t *testing.T, typ string, s settings) *bound {
	t.Helper()
	channel, events := startApp(t)
	b := openBindingFor(t, channel, typ, s)
	b.events = events
	return b
}

func openBindingFor(t *testing.T, channel *app.Channel, typ string, s settings) *bound {
	t.Helper()
	b := new(bound)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(b.log.String())
		}
	})
	b.Block = binding.New(binding.Options{
		App: channel, DiscoveryTimeout: patience, Grace: patience, Rules: patient(t), Metrics: telemetry.NewMetrics("app"),
		Log: telemetry.NewLogger(&b.log, telemetry.LogOptions{}),
	})
	b.url = serveAPI(t, b.Routes()) + "/v1.0/bindings/" + name
	open(t, b.Components(), typ, s)
	return b
}

// try calls the binding over HTTP. data is JSON, which is sent as it is, or empty.
func (b *bound) try(t *testing.T, operation, data string, metadata settings) (status int, response string) {
	t.Helper()
	encoded, err := json.Marshal(metadata)
	require.NoError(t, err)
	if data != "" {
		data = `, "data": ` + data
	}
	// SDKs with tracing send this header, and drivers get it as metadata.
	return send(t, http.MethodPost, b.url, fmt.Sprintf(`{"operation": %q, "metadata": %s%s}`, operation, encoded, data), "traceparent: "+traceParent)
}

const traceParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

// call is try for a call that must succeed.
func (b *bound) call(t *testing.T, operation, data string, metadata settings) string {
	t.Helper()
	status, response := b.try(t, operation, data, metadata)
	require.Less(t, status, http.StatusMultipleChoices, "%s: %s", operation, response)
	return response
}

// fails requires that a call fails with an error that contains the text.
func (b *bound) fails(t *testing.T, operation, data string, metadata settings, text string) {
	t.Helper()
	status, response := b.try(t, operation, data, metadata)
	require.Equal(t, http.StatusInternalServerError, status, response)
	require.Contains(t, response, text)
}

// callWithBytes calls the binding as the gRPC API does.
func (b *bound) callWithBytes(t *testing.T, operation, data string, metadata settings) string {
	t.Helper()
	resp, err := b.Invoke(t.Context(), name, bindings.InvokeRequest{
		Operation: bindings.OperationKind(operation), Data: append([]byte(nil), data...), Metadata: metadata, // empty data is nil
	})
	require.NoError(t, err)
	if resp == nil {
		return ""
	}
	return string(resp.Data)
}

// receive lets the app get events. stop begins to end that, and wait waits for the end.
func (b *bound) receive(t *testing.T) (stop, wait func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { b.Receive(ctx) })
	t.Cleanup(group.Wait)
	return stop, group.Wait
}

// text and its JSON form, with escapes that only JSON has.
const (
	text     = "<b>Grüße</b> \"😀\"\n"
	textJSON = `"<b>Gr\u00fc\u00dfe<\/b> \"\ud83d\ude00\"\n"`
)

// testFiles tests a binding that stores files. file is the metadata for the file "a b.txt".
func testFiles(t *testing.T, b *bound, file settings) {
	t.Helper()
	for data, want := range map[string]string{textJSON: text, `{"id": 9007199254740993}`: `{"id": 9007199254740993}`, `1.10`: `1.10`} {
		b.call(t, "create", data, file)
		require.Equal(t, want, b.call(t, "get", "", file))
	}
	for _, data := range []string{"\x00\xff\xfe", "9007199254740993\n", " true"} {
		b.callWithBytes(t, "create", data, file)
		require.Equal(t, data, b.callWithBytes(t, "get", "", file))
	}
	require.Contains(t, b.call(t, "list", "", nil), "a b.txt")
	require.Contains(t, b.callWithBytes(t, "list", "", nil), "a b.txt")
	b.call(t, "delete", "", file)
	require.NotContains(t, b.call(t, "list", "", nil), "a b.txt")
	b.fails(t, "get", "", file, "ERR_INVOKE_OUTPUT_BINDING")
}

// testQueue tests a binding that receives what it sends. The queue must deliver a failed event again soon.
// The app responds when ready, if given, is true.
func testQueue(t *testing.T, b *bound, ready func() bool) {
	t.Helper()
	const order = `{"id": 9007199254740993}`
	b.call(t, "create", order, nil)
	stop, wait := b.receive(t)
	for _, status := range []int{http.StatusInternalServerError, http.StatusOK} {
		e := next(t, b.events)
		require.Equal(t, order, e.body)
		if ready != nil {
			eventually.True(t, ready, "the queue is ready for the response")
		}
		if status == http.StatusOK { // the caller checks that it is acknowledged nevertheless
			stop()
		}
		e.respond(status, "")
	}
	wait()
}

func TestLocalStorage(t *testing.T) {
	t.Parallel()
	b, file := openBinding(t, "bindings.localstorage", settings{"rootPath": t.TempDir()}), settings{"fileName": "a.txt"}
	for data, want := range (settings{textJSON: text, `"\/w=="`: "\xff"}) {
		b.call(t, "create", data, file)
		require.Equal(t, want, b.call(t, "get", "", file))
	}
}
