package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccounttest"
)

func object(uid string, version int, reason string) string {
	return fmt.Sprintf(`{"metadata":{"uid":%q,"resourceVersion":"%d"},"reason":%q}`, uid, version, reason)
}

// read returns the changes that the app receives from an API server with the lists and the
// watches. Each response is sent once, and the last watch stays open.
func read(t *testing.T, properties map[string]string, lists, watches []string) <-chan string {
	t.Helper()
	var listed, watched atomic.Int32
	b := New(logger.NewLogger("test")).(*Binding)
	b.account = serviceaccounttest.New(t, func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if r.URL.Path != "/api/v1/namespaces/"+cmp.Or(properties["namespace"], "shop")+"/events" {
			http.NotFound(w, r)
			return
		}
		if q.Get("watch") == "" {
			fmt.Fprint(w, lists[listed.Add(1)-1])
			return
		}
		i := int(watched.Add(1)) - 1
		if i < len(watches) {
			fmt.Fprint(w, watches[i])
		}
		if i >= len(watches)-1 {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	})
	require.NoError(t, b.Init(t.Context(), bindings.Metadata{Base: contribmetadata.Base{Properties: properties}}))
	changes := make(chan string, 100)
	require.NoError(t, b.Read(t.Context(), func(_ context.Context, r *bindings.ReadResponse) ([]byte, error) {
		var c struct {
			Event          string
			OldVal, NewVal struct {
				Metadata       struct{ UID string }
				InvolvedObject *struct{}
				Reason         string
			}
		}
		require.NoError(t, json.Unmarshal(r.Data, &c))
		changes <- c.Event + " " + c.OldVal.Metadata.UID + c.OldVal.Reason + ">" + c.NewVal.Metadata.UID + c.NewVal.Reason
		return nil, nil
	}))
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	return changes
}

func requireChanges(t *testing.T, got <-chan string, want ...string) {
	t.Helper()
	for _, w := range want {
		select {
		case c := <-got:
			require.Equal(t, w, c)
		case <-time.After(time.Minute):
			t.Fatalf("no change came, want %s", w)
		}
	}
	require.Empty(t, got)
}

func TestEventsReachTheApp(t *testing.T) {
	got := read(t, nil, []string{
		`{"metadata":{"resourceVersion":"5","continue":"more"},"items":[` + object("a", 1, "Old") + `]}`,
		`{"metadata":{"resourceVersion":"5"},"items":[` + object("b", 2, "Old") + `]}`,
	}, []string{
		`{"type":"MODIFIED","object":` + object("a", 6, "New") + `}`,
		`{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"8"}}}{"type":"DELETED","object":` + object("b", 9, "Old") + `}{"type":"ADDED","object":` + object("c", 10, "New") + `}`,
	})
	requireChanges(t, got, "add >aOld", "add >bOld", "update aOld>aNew", "delete bOld>", "add >cNew")
}

// The API server forgets old changes. Then the binding reads the list again, and finds what has
// changed in between.
//
// Settings of bindings.kubernetes: namespace.
func TestForgottenChanges(t *testing.T) {
	got := read(t, map[string]string{"namespace": "kitchen"}, []string{
		`{"metadata":{"resourceVersion":"5"},"items":[` + object("a", 1, "Old") + `,` + object("b", 2, "Old") + `,` + object("c", 3, "Old") + `]}`,
		`{"metadata":{"resourceVersion":"9"},"items":[` + object("a", 1, "Old") + `,` + object("b", 7, "New") + `]}`,
	}, []string{
		`{"type":"ERROR","object":{"code":410,"message":"too old"}}`,
		`{"type":"ADDED","object":` + object("d", 10, "New") + `}`,
	})
	requireChanges(t, got, "add >aOld", "add >bOld", "add >cOld", "update bOld>bNew", "delete cOld>", "add >dNew")
}

// Settings of bindings.kubernetes: kubeconfigPath.
func TestInvalidMetadata(t *testing.T) {
	for name, value := range map[string]string{"namespace": "../secrets", "kubeconfigPath": "/root/.kube/config"} {
		b := New(logger.NewLogger("test")).(*Binding)
		b.account = serviceaccounttest.New(t, http.NotFound)
		require.ErrorContains(t, b.Init(t.Context(), bindings.Metadata{Base: contribmetadata.Base{Properties: map[string]string{name: value}}}), name)
		require.NoError(t, b.Close())
	}
}
