package operator

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"path"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// requests counts what a client sends to the API server, except watches, by the end of the path.
type requests struct {
	next   http.RoundTripper
	mu     sync.Mutex
	counts map[string]int
}

func connectCounting(t *testing.T, config *rest.Config) (*cluster, *requests) {
	t.Helper()
	sent := &requests{counts: map[string]int{}}
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		sent.next = next
		return sent
	})
	c, err := connect(config, "")
	require.NoError(t, err)
	return c, sent
}

func (q *requests) RoundTrip(r *http.Request) (*http.Response, error) {
	if !r.URL.Query().Has("watch") {
		q.mu.Lock()
		q.counts[path.Base(r.URL.Path)]++
		q.mu.Unlock()
	}
	return q.next.RoundTrip(r)
}

// take returns the counts since its last call.
func (q *requests) take() map[string]int {
	q.mu.Lock()
	defer q.mu.Unlock()
	counts := q.counts
	q.counts = map[string]int{}
	return counts
}

func password(namespace, name, value string) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Data: map[string][]byte{name: []byte(value)}}
}

func (c *testCluster) setPassword(t *testing.T, name, value string) {
	t.Helper()
	_, err := c.secrets.Update(t.Context(), "shop", name, password("shop", name, value))
	require.NoError(t, err)
}

func inlined(value string) string {
	return `"value":"` + base64.StdEncoding.EncodeToString([]byte(value)) + `"`
}

// withSecret returns a resource that refers to a Secret, at a place that counts for each kind with secrets.
func withSecret(t *testing.T, plural, name, secret string, revision int) *unstructured.Unstructured {
	t.Helper()
	return object(t, fmt.Sprintf(`{"apiVersion":"dapr.io/%s","kind":%q,"metadata":{"name":%q,"namespace":"shop"},
		"spec":{"revision":%d,"endpoint":{"sse":{"headers":[{"secretKeyRef":{"name":%q}}]}}}}`, versions[plural], apis[plural].kind, name, revision, secret))
}

func TestRequestsDoNotGrowWithSidecars(t *testing.T) {
	const sidecars, apps = 100, 20 // BenchmarkOperator in test/bench has 1,000
	c := startCluster(t)
	for app := range apps {
		c.api.Add("/api/v1/namespaces/shop/pods", configuredPod("pod-"+strconv.Itoa(app), "app-"+strconv.Itoa(app), "first"))
	}
	for plural := range versions {
		c.api.Add("/api/v1/namespaces/shop/secrets", password("shop", "for-"+plural, "old"))
		c.api.Add("/apis/dapr.io/"+versions[plural]+"/namespaces/shop/"+plural, withSecret(t, plural, "first", "for-"+plural, 0))
	}
	counted, sent := connectCounting(t, c.api.Config())
	r := startResources(t, &testCluster{counted, c.api})
	sent.take()

	// The sidecars read everything after each event.
	load := func(ctx context.Context, who caller) {
		for plural := range versions {
			var err error
			if plural == configurations {
				_, err = r.get(ctx, plural, who, "first")
			} else {
				_, err = r.list(ctx, plural, who)
			}
			assert.NoError(t, err)
		}
	}
	var loaded, streams sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer streams.Wait()
	defer cancel()
	events := make(chan []byte, sidecars)
	r.secrets.recent = time.Hour // the sidecars start at once, however slow the machine is
	for n := range sidecars {
		who := caller{namespace: "shop", appID: "app-" + strconv.Itoa(n%apps), address: strconv.Itoa(n)}
		loaded.Go(func() { load(ctx, who) })
		for plural := range versions {
			loaded.Add(1)
			streams.Go(func() {
				assert.NoError(t, r.follow(ctx, plural, who, func() error {
					loaded.Done()
					return nil
				}, func(document []byte, _ operatorv1.ResourceEventType) error {
					load(ctx, who)
					events <- document
					return nil
				}))
			})
		}
	}
	loaded.Wait()
	atStart := sent.take()
	require.LessOrEqual(t, atStart["pods"], 2, "those who ask during the first list share the second")
	delete(atStart, "pods")
	require.Equal(t, map[string]int{"for-components": 1, "for-configurations": 1, "for-httpendpoints": 1, "for-mcpservers": 1}, atStart)

	r.secrets.recent = 0
	allGet := func(text string) {
		t.Helper()
		for range sidecars {
			select {
			case document := <-events:
				require.Contains(t, string(document), text)
			case <-time.After(patience):
				require.Fail(t, "a sidecar has not got the change")
			}
		}
	}
	for _, tt := range []struct {
		plural, text string
		want         map[string]int
	}{
		{configurations, inlined("new"), map[string]int{"for-configurations": 1, "pods": 1}},
		{components, inlined("new"), map[string]int{"for-components": 1}},
		{endpoints, inlined("new"), map[string]int{"for-httpendpoints": 1}},
		{mcpServers, inlined("new"), map[string]int{"for-mcpservers": 1}},
		{resiliencies, `"revision":1`, map[string]int{}},
		{subscriptions, `"revision":1`, map[string]int{}},
		{accessPolicies, `"revision":1`, map[string]int{}},
	} {
		c.setPassword(t, "for-"+tt.plural, "new")
		_, err := c.resources(tt.plural).Update(ctx, "shop", "first", withSecret(t, tt.plural, "first", "for-"+tt.plural, 1))
		require.NoError(t, err)
		allGet(tt.text)
		require.Equal(t, tt.want, sent.take(), tt.plural)
	}

	c.setPassword(t, "for-components", "rotated")
	r.refreshSecrets(ctx)
	allGet(inlined("rotated"))
	require.Equal(t, atStart, sent.take(), "each Secret is read once")
}

func TestOnlyFollowersGetOlderSecrets(t *testing.T) {
	c := startCluster(t, password("shop", "redis", "first"), withSecret(t, components, "store", "redis", 0))
	r := startResources(t, c)
	to := serveOperator(t, r)
	running, starting := to.client("shop", "orders"), to.client("shop", "orders")
	expect := func(sidecar operatorv1.OperatorClient, value string) {
		t.Helper()
		documents, err := apis[components].list(t.Context(), sidecar, "shop")
		require.NoError(t, err)
		require.Contains(t, string(documents[0]), inlined(value))
	}
	stream, err := apis[components].follow(t.Context(), running, "shop")
	require.NoError(t, err)
	_, err = stream.Header()
	require.NoError(t, err)
	expect(running, "first")

	c.setPassword(t, "redis", "second")
	expect(running, "first")
	expect(starting, "second")
	r.refreshSecrets(t.Context())
	document, _, err := stream.Recv()
	require.NoError(t, err)
	require.Contains(t, string(document), inlined("second"))
}

func TestSharedSecretsStayInNamespaceAndScope(t *testing.T) {
	const spec = `,"spec":{"metadata":[{"name":"p","secretKeyRef":{"name":"redis"}}]},"scopes":["orders"]`
	r := startResources(t, startCluster(t, password("shop", "redis", "of shop"), password("bank", "redis", "of bank"),
		component(t, "shop", "store", spec), component(t, "bank", "store", spec), component(t, "mall", "store", spec)))
	r.secrets.recent = time.Hour
	list := func(namespace, appID string) string {
		documents, err := r.list(t.Context(), components, caller{namespace: namespace, appID: appID})
		require.NoError(t, err)
		return fmt.Sprintf("%s", documents)
	}
	require.Contains(t, list("shop", "orders"), inlined("of shop"))
	require.Contains(t, list("bank", "orders"), inlined("of bank"))
	require.NotContains(t, list("mall", "orders"), `"value"`)
	require.Equal(t, "[]", list("shop", "web"))

	r.refreshSecrets(t.Context())
	require.Empty(t, r.secrets.reads, "the operator keeps no Secret that no sidecar follows")
}

func TestSecretsAreReadAgainAfterAWhile(t *testing.T) {
	c := startCluster(t, password("shop", "redis", "first"))
	const secret = "/api/v1/namespaces/shop/secrets/redis"
	busy := kubeapitest.Refuse(http.StatusInternalServerError, metav1.StatusReasonInternalError, "busy")
	synctest.Test(t, func(t *testing.T) {
		counted, sent := connectCounting(t, c.api.ConfigWithoutNetwork())
		r := newResources(counted, telemetry.Discard())
		store := withSecret(t, components, "store", "redis", 0)
		require.NoError(t, r.informers[components].GetIndexer().Add(store))
		// Each step lets the last read expire, and then several sidecars start.
		expect := func(text string) {
			t.Helper()
			time.Sleep(recentSecret + time.Millisecond)
			for range 3 {
				documents, err := r.list(t.Context(), components, caller{namespace: "shop", appID: "orders"})
				require.Contains(t, fmt.Sprintf("%s %v", documents, err), text)
			}
			require.Equal(t, map[string]int{"redis": 1}, sent.take())
		}
		c.api.Answer(http.MethodGet, secret, busy)
		expect("busy")
		require.Contains(t, r.sent, keyOf(components, store), "the next refresh makes up for a failed reload")
		c.api.Answer(http.MethodGet, secret, nil)
		expect(inlined("first"))
		c.api.Answer(http.MethodGet, secret, busy)
		expect(inlined("first"))
		expect(inlined("first"))
		c.api.Answer(http.MethodGet, secret, kubeapitest.Refuse(http.StatusForbidden, metav1.StatusReasonForbidden, "no rights"))
		expect(`{"secretKeyRef":{"name":"redis"}}`)
		c.api.Answer(http.MethodGet, secret, busy)
		expect(`{"secretKeyRef":{"name":"redis"}}`)
	})
}

func TestListsOfPodsAreSpacedOut(t *testing.T) {
	c := startCluster(t, configuredPod("orders-1", "orders", "tracing"))
	synctest.Test(t, func(t *testing.T) {
		counted, sent := connectCounting(t, c.api.ConfigWithoutNetwork())
		r := newResources(counted, telemetry.Discard())
		began := time.Now()
		for range 3 {
			require.ErrorContains(t, r.checkUser(caller{namespace: "shop", appID: "web"}, "tracing"), "no pod of the app")
		}
		require.Equal(t, 2*podListPause, time.Since(began))
		require.Equal(t, map[string]int{"pods": 3}, sent.take())

		time.Sleep(trustUsersFor)
		c.api.Answer(http.MethodGet, "/api/v1/pods", kubeapitest.Refuse(http.StatusInternalServerError, metav1.StatusReasonInternalError, "busy"))
		for range 3 {
			require.NoError(t, r.checkUser(caller{namespace: "shop", appID: "orders"}, "tracing"))
		}
		require.Equal(t, map[string]int{"pods": 1}, sent.take(), "known apps do not repeat a failed list")
	})
}
