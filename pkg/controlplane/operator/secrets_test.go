package operator

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"testing"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
)

func TestResourcesAreSentAgainWhenTheirSecretChanges(t *testing.T) {
	const spec = `,"spec":{"metadata":[{"name":"p","secretKeyRef":{"name":"redis","key":"password"}}]}`
	c := startCluster(t, component(t, "shop", "one", spec), component(t, "shop", "two", spec), component(t, "shop", "plain", ""))
	const path = "/api/v1/namespaces/shop/secrets/redis"
	var reads atomic.Int32
	store := func(password, other string) {
		c.api.Answer(http.MethodGet, path, func(w http.ResponseWriter, _ *http.Request) {
			reads.Add(1)
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(corev1.Secret{
				TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
				Data:     map[string][]byte{"password": []byte(password), "other": []byte(other)},
			})
		})
	}
	store("first", "a")
	r := startResources(t, c)
	who := caller{namespace: "shop", appID: "orders"}
	list := func() {
		_, err := r.list(t.Context(), components, who)
		require.NoError(t, err)
	}
	list()
	reads.Store(0)
	r.refreshSecrets(t.Context())
	require.Zero(t, reads.Load(), "no sidecar follows")

	f := &follower{who: who, events: make(chan event, backlog), lost: make(chan struct{})}
	r.mu.Lock()
	r.followers[components][f] = struct{}{}
	r.mu.Unlock()
	refresh := func(events int, password string) {
		t.Helper()
		r.refreshSecrets(t.Context())
		require.Len(t, f.events, events)
		for range events {
			e := <-f.events
			require.Equal(t, operatorv1.ResourceEventType_UPDATED, e.typ)
			document, err := e.encode()
			require.NoError(t, err)
			require.Contains(t, string(document), base64.StdEncoding.EncodeToString([]byte(password)))
		}
	}
	store("first", "b")
	refresh(0, "")
	require.EqualValues(t, 1, reads.Load(), "both components have the same Secret")

	store("second", "b")
	refresh(2, "second")
	refresh(0, "")

	c.api.Answer(http.MethodGet, path, kubeapitest.Refuse(http.StatusInternalServerError, metav1.StatusReasonInternalError, "busy"))
	refresh(0, "")
	c.api.Answer(http.MethodGet, path, kubeapitest.Refuse(http.StatusNotFound, metav1.StatusReasonNotFound, "gone"))
	refresh(0, "")

	// A new sidecar gets a value that is reverted before the next check.
	store("third", "b")
	list()
	store("second", "b")
	refresh(2, "second")
}
