package root

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// withPods returns a person whose cluster lists the pods, and forwards each "POD:PORT" in ports to its address.
func withPods(t *testing.T, ports map[string]string, pods ...*corev1.Pod) *person {
	t.Helper()
	api := http.NewServeMux()
	listPods := func(w http.ResponseWriter, r *http.Request) {
		selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
		assert.NoError(t, err)
		var list corev1.PodList
		for _, pod := range pods {
			if pod.Namespace == cmp.Or(r.PathValue("namespace"), pod.Namespace) && selector.Matches(labels.Set(pod.Labels)) {
				list.Items = append(list.Items, *pod)
			}
		}
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(list))
	}
	api.HandleFunc("GET /api/v1/pods", listPods)
	api.HandleFunc("GET /api/v1/namespaces/{namespace}/pods", listPods)
	api.HandleFunc("POST /api/v1/namespaces/{namespace}/pods/{pod}/portforward", func(w http.ResponseWriter, r *http.Request) {
		_, err := httpstream.Handshake(r, w, []string{"portforward.k8s.io"})
		assert.NoError(t, err)
		conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, func(stream httpstream.Stream, replied <-chan struct{}) error {
			go func() {
				<-replied
				defer stream.Close()
				if h := stream.Headers(); h.Get(corev1.StreamType) == corev1.StreamTypeData {
					join(stream, ports[r.PathValue("pod")+":"+h.Get(corev1.PortHeader)])
				}
			}()
			return nil
		})
		<-conn.CloseChan()
	})
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	p := newPerson(t)
	config := filepath.Join(p.home, "kubeconfig")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil,
		"{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}", server.URL), 0o600))
	p.env = append(p.env, "KUBECONFIG="+config)
	return p
}

func join(stream io.ReadWriter, address string) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		io.Copy(conn, stream)
		conn.Close()
	}()
	io.Copy(stream, conn)
}

// oneJob is a scheduler that can only list.
type oneJob struct{ schedulerapi.Admin }

func (oneJob) List(_ context.Context, req schedulerapi.ListRequest) (page schedulerapi.Page, err error) {
	if req.Prefix == schedulerapi.Prefix(schedulerapi.Job, "shop") {
		page.Records = []schedulerapi.Record{{Key: schedulerapi.Key{Namespace: "shop", AppID: "cart", Name: "ti\x1bdy"}, Begin: born, Next: born.Add(2 * time.Hour), Job: &schedulerv1.Job{}}}
	}
	return page, nil
}

func TestSchedulerInACluster(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	schedulerapi.RegisterAdmin(server, oneJob{})
	go server.Serve(l)
	t.Cleanup(server.Stop)
	starting := servicePod("dapr-scheduler-server", "scheduler-0")
	starting.Status.ContainerStatuses[0].Ready = false
	p := withPods(t, map[string]string{"scheduler-1:50007": l.Addr().String()},
		servicePod("dapr-operator", "operator"), starting, servicePod("dapr-scheduler-server", "scheduler-1"))

	out, errOut, code := p.run("scheduler", "list", "-k", "-n", "shop")
	require.Zero(t, code, errOut)
	require.Equal(t, "NAME               BEGIN  COUNT\napp/cart/ti\\x1bdy  -1.5h  0\n", out)
	out, _, _ = p.run("jobs", "-k", "-n", "shop", "-a", "cart")
	require.Equal(t, "NAME               BEGIN  COUNT  NEXT\napp/cart/ti\\x1bdy  -1.5h  0      +30.0m\n", out)
	require.Contains(t, p.types("jobs", "list", "-k", "-n", "shop", "-a", "car"), "ℹ️  No jobs found")
	p.terminal = true
	require.Regexp(t, `COUNT +NEXT\n.* 2026-01-02T03:34:05Z\n`, p.types("scheduler", "list", "-k", "-n", "shop", "-o", "wide"))
	require.Contains(t, p.types("scheduler", "list", "-k"), "ℹ️  No jobs found")
	require.Contains(t, p.types("scheduler", "list", "-k", "--scheduler-namespace", "other"), "the namespace other has no scheduler")
	require.Contains(t, withPods(t, nil, starting).types("scheduler", "list", "-k"), "no pod of the scheduler in the namespace dapr-system is ready")
}

// cartHost is a sidecar on which one actor is active.
func cartHost(t *testing.T, id string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("dapr-api-token") != "secret":
			w.WriteHeader(http.StatusUnauthorized)
		case id == "":
			http.NotFound(w, r)
		case r.URL.Path == "/v1.0-alpha1/actors":
			fmt.Fprintf(w, `{"types":[{"type":"Cart","count":1}],"actors":[{"type":"Cart","id":%q}]}`, id)
		case r.URL.Path != "/v1.0-alpha1/actors/Cart/"+id:
			http.Error(w, `{"errorCode":"ERR_ACTOR_INSTANCE_MISSING","message":"not here"}`, http.StatusBadRequest)
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestActorsInACluster(t *testing.T) {
	pending := appPod("default", "cart-3", "--app-id", "cart")
	pending.Status.Phase = corev1.PodPending
	p := withPods(t,
		map[string]string{"cart-1:3500": cartHost(t, "bob"), "cart-2:3500": cartHost(t, "ann"), "twin-1:3500": cartHost(t, "cy"), "old-1:3500": cartHost(t, "")},
		appPod("default", "cart-1", "--app-id", "cart"), appPod("default", "cart-2", "--app-id", "cart"), pending,
		appPod("default", "twin-1", "--app-id", "twin"), appPod("default", "old-1", "--app-id", "old"))
	actor := func(args ...string) string { return p.types(slices.Concat([]string{"actor", "-k"}, args)...) }
	require.Contains(t, actor("list"), "set DAPR_API_TOKEN")
	p.env = append(p.env, "DAPR_API_TOKEN=secret")

	require.Regexp(t, `\nCart +ann +cart +cart-2 .*\nCart +bob +cart +cart-1 .*\n$`, actor("list", "-a", "cart"))
	require.Regexp(t, `(?s)Cart +cy +twin .*app old \(old-1\): the sidecar does not have this route.*exit code 1`, actor("list"))
	require.Contains(t, actor("deactivate", "Cart", "ann", "-o", "json"), `"host": "cart-2"`)
	require.Contains(t, actor("deactivate", "Cart", "dan", "-a", "cart"), "is not active")
	require.Contains(t, actor("deactivate", "Cart", "dan"), "exit code 1", "it may be active on the sidecar that did not respond")
	require.Contains(t, actor("state", "Cart", "ann"), "choose one with --app-id")
	require.Contains(t, actor("list", "-a", "catr"), `did you mean "cart"?`)
}
