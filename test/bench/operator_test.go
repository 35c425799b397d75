package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

var otherOperator = flag.String("other-operator", "", "another build of controlplane, which BenchmarkOperator measures as its baseline")

// The sidecars belong to fanOutApps apps. All use fanOutStores components, each of which has a Secret of its own.
const fanOutApps, fanOutStores = 20, 5

// BenchmarkOperator counts the requests that an API server gets from the operator when sidecars connect at once,
// and when one of their components changes.
func BenchmarkOperator(b *testing.B) {
	for _, sidecars := range []int{100, 1000} {
		for _, build := range []struct{ name, program string }{{"this", "../../bin/controlplane"}, {"other", *otherOperator}} {
			if build.program == "" {
				continue
			}
			b.Run(fmt.Sprintf("%d sidecars/%s", sidecars, build.name), func(b *testing.B) {
				require.NoError(b, within(b.Context(), options{}, io.Discard, func(ctx context.Context, run *bench) error {
					measureFanOut(ctx, b, run, build.program, sidecars)
					return nil
				}))
			})
		}
	}
}

func measureFanOut(ctx context.Context, b *testing.B, run *bench, program string, sidecars int) {
	b.Helper()
	api := kubeapitest.Start(b)
	fillCluster(api, run.sentryAddress(), sidecars)
	var requests atomic.Int64
	counting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("watch") {
			requests.Add(1)
		}
		api.ServeHTTP(w, r)
	}))
	b.Cleanup(counting.Close)
	operator := run.operator(ctx, b, program, counting.URL)
	identities := run.appIdentities(ctx, b)

	// have counts the sidecars that have loaded each version of the changing component.
	var mu sync.Mutex
	have := make(map[string]int)
	waitForAll := func(version string) {
		eventually.Within(b, 3*time.Minute, func() bool {
			mu.Lock()
			defer mu.Unlock()
			return have[version] == sidecars
		}, "all sidecars load %s", version)
	}
	stores := kubeapi.Of[unstructured.Unstructured](api.Client(), resource.Group, "v1alpha1", "components")
	changes := 0
	change := func() {
		changes++
		version := "v" + strconv.Itoa(changes+1)
		_, err := stores.Patch(ctx, "shop", "store-0", types.MergePatchType, []byte(`{"spec":{"version":"`+version+`"}}`))
		require.NoError(b, err)
		waitForAll(version)
	}

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	requests.Store(0)
	for n := range sidecars {
		conn, err := grpc.NewClient(operator.addr, grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
			grpc.WithTransportCredentials(identities[n%fanOutApps].ClientCredentials(security.Exactly(serviceID(security.Operator)))))
		require.NoError(b, err)
		running.Go(func() {
			defer conn.Close()
			err := followOperator(ctx, conn, func(version string) {
				mu.Lock()
				defer mu.Unlock()
				have[version]++
			})
			if ctx.Err() == nil {
				assert.NoError(b, err)
			}
		})
	}
	waitForAll("v1")
	change() // each new stream causes a reload, and these are over after this one
	connecting := requests.Swap(0)

	before, err := cpuTime(operator.pid())
	require.NoError(b, err)
	for b.Loop() {
		change()
	}
	after, err := cpuTime(operator.pid())
	require.NoError(b, err)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(connecting), "requests-to-connect")
	b.ReportMetric(float64(requests.Load())/float64(b.N), "requests/change(goal:5)")
	b.ReportMetric(millis(after-before)/float64(b.N), "operator-CPU-ms/change")
}

// followOperator loads and reloads with the sidecar's client. It calls loaded with each new version of store-0.
func followOperator(ctx context.Context, conn *grpc.ClientConn, loaded func(version string)) error {
	source := &resource.Operator{Client: operatorv1.NewOperatorClient(conn), Namespace: "shop", Configuration: "apps", Filter: resource.Filter{Namespace: "shop"}}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	changed := make(chan struct{}, 1)
	watch := sync.OnceFunc(func() {
		watching.Go(func() {
			_ = source.Watch(ctx, func() { // it ends with the context
				select {
				case changed <- struct{}{}:
				default:
				}
			})
		})
	})
	for last := ""; ; {
		all, err := source.Load(ctx)
		if err != nil {
			return err
		}
		watch()
		for _, r := range all.Resources {
			if c, ok := r.(*resource.Component); ok && c.Metadata.Name == "store-0" && c.Spec.Version != last {
				last = c.Spec.Version
				loaded(last)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func fillCluster(api *kubeapitest.Server, sentryAddress string, pods int) {
	type fields = map[string]any
	add := func(namespace, plural, kind, name string, spec fields) {
		api.Add("/apis/dapr.io/v1alpha1/namespaces/"+namespace+"/"+plural, fields{"apiVersion": "dapr.io/v1alpha1", "kind": kind, "metadata": fields{"name": name}, "spec": spec})
	}
	sentry := serviceID(security.Sentry)
	add(sentry.Namespace, "configurations", "Configuration", "daprsystem", fields{"mtls": fields{"sentryAddress": sentryAddress, "controlPlaneTrustDomain": sentry.TrustDomain}})
	add("shop", "configurations", "Configuration", "apps", fields{})
	for n := range fanOutStores {
		name := "store-" + strconv.Itoa(n)
		api.Add("/api/v1/namespaces/shop/secrets", corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string][]byte{name: []byte("password")}})
		add("shop", "components", "Component", name, fields{
			"type": "state.redis", "version": "v1", "metadata": []fields{{"name": "redisPassword", "secretKeyRef": fields{"name": name}}},
		})
	}
	for n := range pods {
		api.Add("/api/v1/namespaces/shop/pods", corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Name: "pod-" + strconv.Itoa(n), Labels: map[string]string{"dapr.io/sidecar-injected": "true"},
			Annotations: map[string]string{"dapr.io/app-id": "app-" + strconv.Itoa(n%fanOutApps), "dapr.io/config": "apps"},
		}})
	}
}

// serviceID returns the identity that the benchmark's authority gives a service of the control plane.
func serviceID(name string) security.ID {
	return security.ID{TrustDomain: "localhost", Namespace: "default", AppID: name}
}

func (b *bench) sentryAddress() string { return b.authority.Args[len(b.authority.Args)-1] }
func (b *bench) anchorsFile() string   { return filepath.Join(b.home, "credentials", "ca.crt") }

// operator starts an operator for the API server at a URL, and waits until it has read the resources.
func (b *bench) operator(ctx context.Context, tb testing.TB, program, apiServer string) *process {
	tb.Helper()
	kubeconfig := filepath.Join(b.home, "kubeconfig")
	require.NoError(tb, os.WriteFile(kubeconfig, []byte(`{"apiVersion":"v1","kind":"Config","current-context":"bench",
		"clusters":[{"name":"bench","cluster":{"server":"`+apiServer+`"}}],"contexts":[{"name":"bench","context":{"cluster":"bench"}}]}`), 0o600))
	ports, err := freePorts(2)
	require.NoError(tb, err)
	cmd := command(ctx, program, "operator", "--kubeconfig", kubeconfig, "--trust-anchors-file", b.anchorsFile(),
		"--disable-leader-election", "--disable-service-reconciler", "--port", ports[0], "--healthz-port", ports[1], "--metrics-port=0",
		"--listen-address=127.0.0.1", "--healthz-listen-address=127.0.0.1", "--metrics-listen-address=127.0.0.1")
	cmd.Env = []string{"NAMESPACE=" + serviceID(security.Operator).Namespace, "ENABLE_WEBHOOKS=false"}
	p, err := b.keep(start(cmd, "127.0.0.1:"+ports[0]))
	require.NoError(tb, err)
	health, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:"+ports[1]+"/healthz", nil)
	require.NoError(tb, err)
	err = p.wait(ctx, func(context.Context) bool {
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(health)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	if err != nil {
		tb.Fatal(p.failed("wait for the operator", err))
	}
	return p
}

func (b *bench) appIdentities(ctx context.Context, tb testing.TB) []*security.Provider {
	tb.Helper()
	identities := make([]*security.Provider, fanOutApps)
	for n := range identities {
		p, err := security.NewProvider(security.Options{
			ID: security.ID{TrustDomain: "public", Namespace: "shop", AppID: "app-" + strconv.Itoa(n)}, Log: telemetry.Discard(),
			Sentry: serviceID(security.Sentry), SentryAddress: b.sentryAddress(), Anchors: security.AnchorsFromFile(b.anchorsFile()),
		})
		require.NoError(tb, err)
		b.running.Go(func() { _ = p.Run(ctx) }) // it ends with the context
		select {
		case <-p.Ready():
		case <-time.After(time.Minute):
			tb.Fatal("the authority has not issued a certificate")
		}
		identities[n] = p
	}
	return identities
}
