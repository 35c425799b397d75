package injector

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/controlplane/service/servicetest"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const patience = time.Minute

// apiServer is a Kubernetes API server with the objects that the injector uses.
type apiServer struct {
	*httptest.Server

	mu         sync.Mutex
	caBundle   []byte
	generation int
	patches    int
	version    string
	mtls       string // the Configuration; empty: there is none
	components string
	replicaSet string
	optIn      string // the ConfigMap; empty: there is none
	events     []string
	refuses    bool           // the patch
	outage     *metav1.Status // the response to a read of the webhook configuration
}

func newAPIServer(t *testing.T) *apiServer {
	t.Helper()
	a := &apiServer{version: `{"major":"1","minor":"33+"}`, components: `{"items":[]}`}
	mux := http.NewServeMux()
	mux.HandleFunc("PATCH /apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/dapr-sidecar-injector", a.patch)
	mux.HandleFunc("GET /apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/dapr-sidecar-injector", a.configuration)
	mux.HandleFunc("GET /apis/apps/v1/namespaces/shop/replicasets/orders-1", a.respond(&a.replicaSet))
	mux.HandleFunc("POST /api/v1/namespaces/shop/events", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		a.set(func() { a.events = append(a.events, string(body)) })
		_, _ = w.Write(body)
	})
	mux.HandleFunc("GET /api/v1/namespaces/shop/configmaps/dapr-join", a.respond(&a.optIn))
	mux.HandleFunc("GET /api/v1/namespaces/closed/configmaps/dapr-join", func(w http.ResponseWriter, _ *http.Request) {
		status(w, http.StatusForbidden, "Forbidden", "it cannot get")
	})
	mux.HandleFunc("GET /api/v1/namespaces/shop/limitranges", a.respond(new(`{"items":[]}`)))
	mux.HandleFunc("GET /api/v1/namespaces/limited/limitranges", a.respond(new(`{"items":[{"metadata":{"name":"small"}}]}`)))
	mux.HandleFunc("GET /version", a.respond(&a.version))
	mux.HandleFunc("GET /apis/dapr.io/v1alpha1/namespaces/dapr-system/configurations/daprsystem", a.respond(&a.mtls))
	mux.HandleFunc("GET /apis/dapr.io/v1alpha1/namespaces/shop/components", a.respond(&a.components))
	a.Server = httptest.NewTLSServer(mux)
	t.Cleanup(a.Close)
	return a
}

func (a *apiServer) patch(w http.ResponseWriter, r *http.Request) {
	var patch struct {
		Metadata struct{ ResourceVersion string }
		Webhooks []struct {
			Name         string
			ClientConfig struct{ CABundle []byte }
		}
	}
	body, _ := io.ReadAll(r.Body)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.patches++
	switch {
	case a.refuses:
		status(w, http.StatusForbidden, "Forbidden", "it cannot patch")
	case r.Header.Get("Content-Type") != "application/strategic-merge-patch+json" || json.Unmarshal(body, &patch) != nil ||
		len(patch.Webhooks) != 1 || patch.Webhooks[0].Name != "sidecar-injector.dapr.io":
		status(w, http.StatusBadRequest, "BadRequest", "what is this?")
	case patch.Metadata.ResourceVersion != strconv.Itoa(a.generation):
		status(w, http.StatusConflict, "Conflict", "somebody else was faster")
	default:
		if !bytes.Equal(a.caBundle, patch.Webhooks[0].ClientConfig.CABundle) {
			a.caBundle = patch.Webhooks[0].ClientConfig.CABundle
			a.generation++
		}
		fmt.Fprintf(w, `{"metadata":{"generation":%d}}`, a.generation+1)
	}
}

func (a *apiServer) configuration(w http.ResponseWriter, _ *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refuses {
		status(w, http.StatusForbidden, "Forbidden", "it cannot patch")
		return
	}
	if a.outage != nil {
		status(w, int(a.outage.Code), string(a.outage.Reason), "it is in trouble")
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]any{
		"metadata": map[string]any{"resourceVersion": strconv.Itoa(a.generation)},
		"webhooks": []any{map[string]any{"name": "sidecar-injector.dapr.io", "clientConfig": map[string]any{"caBundle": a.caBundle}}},
	})
}

func (a *apiServer) respond(text *string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if *text == "" {
			status(w, http.StatusNotFound, "NotFound", "there is none")
			return
		}
		_, _ = io.WriteString(w, *text)
	}
}

func (a *apiServer) set(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
}

func (a *apiServer) bundle() []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.caBundle
}

func status(w http.ResponseWriter, code int, reason, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","message":%q,"reason":%q,"code":%d}`, message, reason, code)
}

// kubeconfig writes a kubeconfig file for the server.
func (a *apiServer) kubeconfig(t *testing.T) string {
	t.Helper()
	config := clientcmdapi.NewConfig()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Certificate().Raw})
	config.Clusters["test"] = &clientcmdapi.Cluster{Server: a.URL, CertificateAuthorityData: ca}
	config.AuthInfos["test"] = &clientcmdapi.AuthInfo{Token: "token"}
	config.Contexts["test"] = &clientcmdapi.Context{Cluster: "test", AuthInfo: "test"}
	config.CurrentContext = "test"
	file := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, clientcmd.WriteToFile(*config, file))
	return file
}

// running is a started injector.
type running struct {
	port, healthz, metrics int
	out                    *lockedbuffer.Buffer
	stop                   context.CancelFunc
	release                context.CancelFunc // ends the time in which the webhook responds after stop
	done                   chan error
}

func start(t *testing.T, a *apiServer, c *servicetest.CA, env map[string]string) *running {
	t.Helper()
	dir := t.TempDir()
	anchors, token := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "token")
	require.NoError(t, os.WriteFile(anchors, c.Anchors, 0o600))
	require.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
	all := map[string]string{
		"DAPR_SENTRY_ADDRESS": c.Address, "DAPR_TRUST_ANCHORS_FILE": anchors, "DAPR_SENTRY_TOKEN_FILE": token,
	}
	for k, v := range env {
		all[k] = v
	}
	ctx, cancel := context.WithCancel(t.Context())
	r := &running{port: servers.FreePortNumber(t), healthz: servers.FreePortNumber(t), metrics: servers.FreePortNumber(t), out: &lockedbuffer.Buffer{}, stop: cancel, done: make(chan error, 1)}
	args := []string{
		"--kubeconfig", a.kubeconfig(t), "--listen-address=127.0.0.1", "--healthz-listen-address=127.0.0.1", "--metrics-listen-address=127.0.0.1",
		fmt.Sprintf("--port=%d", r.port), fmt.Sprintf("--healthz-port=%d", r.healthz), fmt.Sprintf("--metrics-port=%d", r.metrics),
	}
	lingering, release := context.WithCancel(t.Context())
	r.release = release
	go func() { r.done <- serve(ctx, args, environment(all), r.out, r.out, func() { <-lingering.Done() }) }()
	t.Cleanup(func() {
		cancel()
		if t.Failed() {
			t.Log(r.out.String())
		}
	})
	return r
}

func (r *running) health() string {
	resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/healthz", r.healthz)) //nolint:noctx // a test
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(text)))
}

func (r *running) waitHealth(t *testing.T, want string) {
	t.Helper()
	eventually.True(t, func() bool { return strings.Contains(r.health(), want) }, "the health is %q", want)
}

// client trusts the anchors in the webhook configuration, like the API server.
func client(a *apiServer) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(a.bundle())
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: roots, ServerName: "dapr-sidecar-injector.dapr-system.svc", MinVersion: tls.VersionTLS12},
		DisableKeepAlives: true,
	}}
}

func TestInjectorService(t *testing.T) {
	a, c := newAPIServer(t), servicetest.StartCA(t)
	a.components = `{"items":[{"metadata":{"name":"cache","annotations":{"dapr.io/component-container":"{\"image\":\"cache:1\"}"}},"scopes":["orders"]},{"metadata":{"name":"plain"}}]}`
	a.replicaSet = `{"metadata":{"name":"orders-1","uid":"rs","ownerReferences":[{"apiVersion":"apps/v1","kind":"Deployment","name":"orders","uid":"d","controller":true}]}}`
	r := start(t, a, c, nil)
	r.waitHealth(t, "200 ok")
	require.Equal(t, c.Anchors, a.bundle())

	pod := podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders", "dapr.io/inject-pluggable-components": "true"})
	pod = bytes.Replace(pod, []byte(`"metadata":{`), []byte(`"metadata":{"ownerReferences":[{"apiVersion":"apps/v1","kind":"ReplicaSet","name":"orders-1","uid":"rs","controller":true}],`), 1)
	url := fmt.Sprintf("https://127.0.0.1:%d/mutate", r.port)
	response := ask(t, client(a), url, question(t, controller, pod))
	got := patched(t, pod, response.Response.Patch)
	require.Len(t, got.Spec.Containers, 2)
	require.Equal(t, "cache", got.Spec.Containers[1].Name)
	require.Len(t, got.Spec.InitContainers, 1, "the cluster has native sidecars")
	sidecar := got.Spec.InitContainers[0]
	require.Equal(t, corev1.ContainerRestartPolicyAlways, *sidecar.RestartPolicy)
	require.Contains(t, sidecar.Args, "--enable-mtls")
	require.Contains(t, sidecar.Env, corev1.EnvVar{Name: "DAPR_TRUST_ANCHORS", Value: string(c.Anchors)})

	resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", r.metrics)) //nolint:noctx // a test
	require.NoError(t, err)
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Contains(t, string(text), `dapr_injector_sidecar_injection_succeeded_total{app_id="orders"} 1`)

	// The Deployment has one event, however many pods it creates.
	ask(t, client(a), url, question(t, controller, pod))
	require.Eventually(t, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.events) == 1 && strings.Contains(a.events[0], `"kind":"Deployment"`) && strings.Contains(a.events[0], "SidecarInjected")
	}, patience, 5*time.Millisecond)

	// The webhook still responds for a while after the request to stop.
	r.stop()
	r.waitHealth(t, "stopping")
	require.True(t, ask(t, client(a), url, question(t, controller, pod)).Response.Allowed)
	r.release()
	select {
	case err := <-r.done:
		require.NoError(t, err)
	case <-time.After(patience):
		t.Fatal("it does not end")
	}
	require.NotContains(t, r.out.String(), "level=error")
}

func TestOptInForJoining(t *testing.T) {
	a := newAPIServer(t)
	r := start(t, a, servicetest.StartCA(t), nil)
	r.waitHealth(t, "200 ok")
	joinable := func(namespace string) bool {
		pod := podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders"})
		review := question(t, controller, pod)
		review.Request.Namespace = namespace
		response := ask(t, client(a), fmt.Sprintf("https://127.0.0.1:%d/mutate", r.port), review)
		return slices.Contains(patched(t, pod, response.Response.Patch).Spec.InitContainers[0].Env, corev1.EnvVar{Name: "DAPR_JOIN", Value: "true"})
	}
	require.False(t, joinable("shop"))
	a.set(func() { a.optIn = `{"metadata":{"name":"dapr-join"}}` })
	eventually.True(t, func() bool { return joinable("shop") }, "the pod can be joined") // a slow read means no
	require.False(t, joinable("closed"), "the pod gets its sidecar although the read fails")
	require.Contains(t, r.out.String(), "the pod cannot be joined: read the ConfigMap dapr-join")
}

func TestLimitRangesAreFound(t *testing.T) {
	k, _ := newTestReconciler(t, newAPIServer(t))
	for namespace, want := range map[string]bool{"shop": false, "limited": true} {
		eventually.True(t, func() bool { // a slow read is an error
			limited, err := k.cluster.hasLimitRange(t.Context(), namespace)
			return err == nil && limited == want
		}, "the LimitRanges of %s", namespace)
	}
}

func TestNotReadyWithoutRights(t *testing.T) {
	a, c := newAPIServer(t), servicetest.StartCA(t)
	a.refuses = true
	r := start(t, a, c, nil)
	r.waitHealth(t, "webhook configuration: it cannot patch")
	require.Contains(t, r.out.String(), `msg="update webhook configuration dapr-sidecar-injector: it cannot patch; retrying"`)
	a.set(func() { a.refuses = false })
	r.waitHealth(t, "200 ok")
}

func TestNotReadyWithoutCertificate(t *testing.T) {
	a, c := newAPIServer(t), servicetest.StartCA(t)
	r := start(t, a, c, map[string]string{"DAPR_SENTRY_ADDRESS": "127.0.0.1:1"})
	r.waitHealth(t, "certificate: the certificate authority has not responded yet")
}

// certificate returns a PEM block.
func certificate(content string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(content)}))
}

// During a renewal of the root certificate, an injector that is about to stop has only the old
// anchors. It must not remove those that its successor needs.
func TestAnchorsOfAnotherReplicaStay(t *testing.T) {
	a := newAPIServer(t)
	k, _ := newTestReconciler(t, a)
	a.set(func() { a.caBundle = []byte(certificate("new")) })
	require.True(t, k.setCABundle(t.Context()))
	require.Contains(t, string(a.bundle()), certificate("new"))
	require.Contains(t, string(a.bundle()), certificate("own"))
	patches := a.patches
	require.True(t, k.setCABundle(t.Context()))
	require.Equal(t, patches, a.patches, "nothing to change")

	// Anchors that this injector never gets are out of date.
	k.foreign[certificate("new")] = time.Now().Add(-foreignTime)
	require.True(t, k.setCABundle(t.Context()))
	require.Equal(t, certificate("own"), string(a.bundle()))
}

func TestComponentContainersNeedARealController(t *testing.T) {
	a := newAPIServer(t)
	a.components = `{"items":[{"metadata":{"name":"cache","annotations":{"dapr.io/component-container":"{\"image\":\"cache:1\"}"}}}]}`
	a.replicaSet = `{"metadata":{"name":"orders-1","uid":"secret"}}`
	k, _ := newTestReconciler(t, a)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop"}}
	_, err := k.cluster.containers(t.Context(), pod, false)
	require.ErrorContains(t, err, "needs a pod that a controller created")
	for _, c := range []struct{ kind, name, uid, err string }{
		{"ReplicaSet", "orders-1", "guessed", "does not have the UID"},
		{"ReplicaSet", "../../../secrets/x", "secret", "must be a ReplicaSet"},
		{"Secret", "orders-1", "secret", "must be a ReplicaSet"},
		{"ReplicaSet", "orders-1", "secret", ""},
	} {
		pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: c.kind, Name: c.name, UID: types.UID(c.uid), Controller: new(true)}}
		list, err := k.cluster.containers(t.Context(), pod, false)
		if c.err != "" {
			require.ErrorContains(t, err, c.err)
			continue
		}
		require.NoError(t, err)
		require.Len(t, list, 1)
	}
}

type staticAnchors []byte

func (a staticAnchors) PEM() []byte            { return a }
func (staticAnchors) Changed() <-chan struct{} { return nil }

func newTestReconciler(t *testing.T, a *apiServer) (*reconciler, *lockedbuffer.Buffer) {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", a.kubeconfig(t))
	require.NoError(t, err)
	cluster, err := newCluster(config, "dapr-system")
	require.NoError(t, err)
	var out lockedbuffer.Buffer
	p := &service.Process{Log: telemetry.NewLogger(&out, telemetry.LogOptions{}), Health: &service.Health{}}
	k := newReconciler(p, cluster, staticAnchors(certificate("own")), inject.Defaults("daprd:1", "dapr-system"))
	k.interval = 10 * time.Millisecond
	return k, &out
}

func TestRemovedAnchorsAreRestored(t *testing.T) {
	a := newAPIServer(t)
	k, out := newTestReconciler(t, a)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- k.run(ctx) }()
	holds := func() bool { return string(a.bundle()) == certificate("own") }
	require.Eventually(t, holds, patience, time.Millisecond)
	// An upgrade of the chart removes the trust anchors.
	a.set(func() { a.caBundle, a.generation = nil, a.generation+1 })
	require.Eventually(t, holds, patience, time.Millisecond)
	require.Eventually(t, func() bool {
		return strings.Contains(out.String(), "was changed; it has the trust anchors of this injector again")
	}, patience, time.Millisecond)
	cancel()
	require.NoError(t, <-done)
}

func TestPodsGetAnchorsThatArriveDuringAPass(t *testing.T) {
	k, _ := newTestReconciler(t, newAPIServer(t))
	k.anchors = staticAnchors(nil)
	k.readSettings(t.Context())
	k.anchors = staticAnchors(certificate("own"))
	require.True(t, k.setCABundle(t.Context()))
	require.Equal(t, certificate("own"), k.Settings().TrustAnchors)
}

func TestReadyWithoutAPIServer(t *testing.T) {
	a := newAPIServer(t)
	k, _ := newTestReconciler(t, a)
	require.True(t, k.setCABundle(t.Context()))
	require.Empty(t, k.health.NotReady())
	for code, reason := range map[int32]metav1.StatusReason{
		401: metav1.StatusReasonUnauthorized, 429: metav1.StatusReasonTooManyRequests, 500: metav1.StatusReasonInternalError,
		503: metav1.StatusReasonServiceUnavailable, 504: metav1.StatusReasonTimeout,
	} {
		a.set(func() { a.outage = &metav1.Status{Code: code, Reason: reason} })
		require.True(t, k.setCABundle(t.Context()), reason)
		require.Empty(t, k.health.NotReady(), reason)
	}
	a.CloseClientConnections()
	a.Close()
	require.True(t, k.setCABundle(t.Context()))
	require.Empty(t, k.health.NotReady())
}

func TestNotReadyWithoutWebhookConfiguration(t *testing.T) {
	a := newAPIServer(t)
	k, _ := newTestReconciler(t, a)
	require.True(t, k.setCABundle(t.Context()))
	a.set(func() { a.refuses = true })
	require.False(t, k.setCABundle(t.Context()))
	require.Equal(t, []string{"webhook configuration: it cannot patch"}, k.health.NotReady())
}

func TestSettingsFromTheCluster(t *testing.T) {
	a := newAPIServer(t)
	a.version = `{"major":"1","minor":"28"}`
	k, out := newTestReconciler(t, a)
	k.readSettings(t.Context())
	require.True(t, k.Settings().MTLS, "there is no Configuration")
	require.True(t, k.Settings().ClusterLacksNativeSidecars)
	require.Equal(t, certificate("own"), k.Settings().TrustAnchors)

	a.set(func() { a.mtls = `{"spec":{"mtls":{"enabled":false}}}` })
	k.readSettings(t.Context())
	require.False(t, k.Settings().MTLS)

	// A setting that cannot be read keeps its value, and the error is logged once.
	a.set(func() { a.mtls = `{"spec":[]}` })
	k.readSettings(t.Context())
	k.readSettings(t.Context())
	require.False(t, k.Settings().MTLS)
	require.Equal(t, 1, strings.Count(out.String(), "Configuration daprsystem: "))

	a.set(func() { a.mtls = `{"spec":{"mtls":{"enabled":true}}}` })
	k.readSettings(t.Context())
	require.True(t, k.Settings().MTLS)
}

func TestStartErrors(t *testing.T) {
	var out lockedbuffer.Buffer
	err := Main(t.Context(), []string{"--healthz-port=0", "--metrics-port=0"}, func(string) (string, bool) { return "", false }, &out, &out)
	require.Equal(t, 2, service.ExitCode(err))
	require.Contains(t, out.String(), "injector: environment variable SIDECAR_IMAGE is missing: the chart sets it")

	err = Main(t.Context(), []string{"--healthz-port=0", "--metrics-port=0", "--kubeconfig=/none"}, environment(nil), &out, &out)
	require.Equal(t, 2, service.ExitCode(err))
	require.ErrorContains(t, err, `--kubeconfig "/none"`)
}
