package daprd

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// withArchive starts a sidecar as in a container of 256 MiB, with the binding "archive" and further resources.
func withArchive(t *testing.T, resources string, archive http.HandlerFunc) *sidecar {
	t.Helper()
	return start(t, "shop", rig.Given{Program: rig.PlainDaprd, Env: []string{"GOMEMLIMIT=205MiB"}, Resources: resources + `
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: archive}
spec: {type: bindings.http, version: v1, metadata: [{name: url, value: "http://127.0.0.1:` + httpApp(t, archive) + `"}]}
`})
}

// uploads returns the ways to send so many bytes to the binding "archive".
func (s *sidecar) uploads(size int) map[string]func(context.Context) error {
	data := []byte(strings.Repeat("x", size))
	body := `{"operation":"post","data":"` + string(data) + `"}`
	post := func(client *http.Client, body io.Reader) error {
		return discarded(client.Post(s.URL+"/v1.0/bindings/archive", "application/json", body))
	}
	h2c := &http.Transport{Protocols: new(http.Protocols)}
	h2c.Protocols.SetUnencryptedHTTP2(true)
	s.T.Cleanup(h2c.CloseIdleConnections)
	return map[string]func(context.Context) error{
		"HTTP":    func(context.Context) error { return post(s.Client, strings.NewReader(body)) },
		"chunked": func(context.Context) error { return post(s.Client, io.MultiReader(strings.NewReader(body))) },
		"HTTP2":   func(context.Context) error { return post(&http.Client{Transport: h2c}, strings.NewReader(body)) },
		"gRPC": func(ctx context.Context) error {
			_, err := s.InvokeBinding(ctx, &runtimev1.InvokeBindingRequest{Name: "archive", Operation: "post", Data: data})
			return err
		},
	}
}

// discarded reads a response, and returns an error unless that is a success.
func discarded(res *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode/100 != 2 {
		text, _ := io.ReadAll(res.Body)
		return fmt.Errorf("%s: %s", res.Status, text)
	}
	_, err = io.Copy(io.Discard, res.Body)
	return err
}

func atOnce(ctx context.Context, count int, request func(context.Context) error) error {
	var group errgroup.Group
	for range count {
		group.Go(func() error { return request(ctx) })
	}
	return group.Wait()
}

// The archive responds only when it has more bodies than their share of the memory holds.
func TestNothingIsRefusedWhileMemoryIsFree(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"HTTP", "chunked", "HTTP2", "gRPC"} {
		t.Run(way, func(t *testing.T) {
			var arrived atomic.Int64
			respond := make(chan struct{})
			s := withArchive(t, "", func(_ http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				if arrived.Add(1) == 12 {
					close(respond)
				}
				select {
				case <-respond:
				case <-r.Context().Done():
				}
			})
			require.NoError(t, atOnce(t.Context(), 24, s.uploads(1e6)[way]))
			assert.EqualValues(t, 24, arrived.Load())
		})
	}
}

func TestLargeRequestsAndResponsesStayWithinTheMemoryLimit(t *testing.T) {
	tier.Second(t, "it moves gigabytes")
	const size = 3_000_000
	document := strings.Repeat("x", size)
	s := withArchive(t, rig.ActorStore("redis", "redisHost", servers.Redis(t)), func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Length", strconv.Itoa(size))
			io.WriteString(w, document)
		}
	})
	s.Call("POST", "/v1.0/state/store", `[{"key":"catalog","value":"`+document+`"}]`).Is(t, 204, "")
	requests := s.uploads(size)
	overHTTP2 := requests["HTTP2"]
	requests["HTTP2"] = func(ctx context.Context) error { // these bodies cannot wait
		if err := overHTTP2(ctx); err != nil && !strings.Contains(err.Error(), "ERR_OVERLOADED") {
			return err
		}
		return nil
	}
	for path, body := range map[string]string{"/v1.0/state/store/bulk": `{"keys":["catalog"]}`, "/v1.0/bindings/archive": `{"operation":"get"}`} {
		requests[path] = func(context.Context) error {
			return discarded(s.Client.Post(s.URL+path, "application/json", strings.NewReader(body)))
		}
	}
	requests["GetState"] = func(ctx context.Context) error {
		res, err := s.GetState(ctx, &runtimev1.GetStateRequest{StoreName: "store", Key: "catalog"})
		assert.True(t, err != nil || len(res.GetData()) == size+2)
		return err
	}
	idle, _ := s.memory() // mostly the executable, which the kernel can drop
	for name, request := range requests {
		require.NoError(t, atOnce(t.Context(), 120, request), name)
		_, peak := s.memory()
		t.Logf("%s: %d MiB", name, peak-idle)
		require.Less(t, peak-idle, 240, name)
	}
}
