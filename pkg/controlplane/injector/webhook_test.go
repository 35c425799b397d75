package injector

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	jsonpatch "github.com/evanphx/json-patch/v5"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admission/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

var controller = authenticationv1.UserInfo{Username: "system:serviceaccount:kube-system:replicaset-controller"}

// newWebhook returns a webhook and its log.
func newWebhook(t *testing.T) (*webhook, *bytes.Buffer) {
	t.Helper()
	o, err := optionsFrom(environment(nil))
	require.NoError(t, err)
	var log bytes.Buffer
	return &webhook{
		log:        telemetry.NewLogger(&log, telemetry.LogOptions{}),
		metrics:    newMetrics(telemetry.NewMetrics("")),
		requesters: o.requesters,
		settings:   func() inject.Settings { return o.settings },
		components: func(context.Context, *corev1.Pod) ([]inject.Component, error) {
			return nil, errors.New("no components")
		},
		record:        func(*corev1.Pod, string, string, string) {},
		allowsJoining: func(context.Context, string) (bool, error) { return false, nil },
		hasLimitRange: func(context.Context, string) (bool, error) { return false, nil },
	}, &log
}

// question is the API server's review of a pod.
func question(t *testing.T, user authenticationv1.UserInfo, pod []byte) admissionv1.AdmissionReview {
	t.Helper()
	return admissionv1.AdmissionReview{
		TypeMeta: metav1.TypeMeta{APIVersion: "admission.k8s.io/v1", Kind: "AdmissionReview"},
		Request: &admissionv1.AdmissionRequest{
			UID: types.UID("uid-1"), Namespace: "shop", UserInfo: user,
			Kind:   metav1.GroupVersionKind{Version: "v1", Kind: "Pod"},
			Object: apiruntime.RawExtension{Raw: pod},
		},
	}
}

func podJSON(t *testing.T, annotations map[string]string) []byte {
	t.Helper()
	pod := corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "orders-", Annotations: annotations},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app", Image: "app:1"}}},
	}
	text, err := json.Marshal(pod)
	require.NoError(t, err)
	return text
}

func ask(t *testing.T, client *http.Client, url string, review admissionv1.AdmissionReview) admissionv1.AdmissionReview {
	t.Helper()
	body, err := json.Marshal(review)
	require.NoError(t, err)
	resp, err := client.Post(url, "application/json", bytes.NewReader(body))
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	var response admissionv1.AdmissionReview
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&response))
	return response
}

// admitted returns a pod as the webhook leaves it.
func admitted(t *testing.T, hook *webhook, pod []byte) corev1.Pod {
	t.Helper()
	return patched(t, pod, hook.review(t.Context(), question(t, controller, pod).Request).Patch)
}

func TestALimitRangeDecidesTheRequests(t *testing.T) {
	hook, _ := newWebhook(t)
	pod := podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders"})
	for _, tt := range []struct {
		limited  bool
		err      error
		requests int
	}{{requests: 2}, {limited: true}, {err: errors.New("forbidden")}} {
		hook.hasLimitRange = func(context.Context, string) (bool, error) { return tt.limited, tt.err }
		require.Len(t, admitted(t, hook, pod).Spec.InitContainers[0].Resources.Requests, tt.requests, "%+v", tt)
	}
}

func TestWebhookRespondsBeforeTheAPIServerGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hook, _ := newWebhook(t)
		hook.components = func(ctx context.Context, _ *corev1.Pod) ([]inject.Component, error) {
			backoff.Sleep(ctx, time.Minute)
			return nil, ctx.Err()
		}
		pod := podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders", "dapr.io/inject-pluggable-components": "true"})
		body, err := json.Marshal(question(t, controller, pod))
		require.NoError(t, err)
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/mutate", bytes.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		start := time.Now()
		hook.ServeHTTP(w, r)
		require.Less(t, time.Since(start), 10*time.Second)
		require.Contains(t, w.Body.String(), `"allowed":false`)
	})
}

func TestSecondCallAfterAMesh(t *testing.T) {
	hook, _ := newWebhook(t)
	pod := admitted(t, hook, podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders"}))
	require.NotNil(t, pod.Spec.InitContainers[0].StartupProbe)
	pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "istio-proxy"})
	meshed, err := json.Marshal(pod)
	require.NoError(t, err)
	require.Empty(t, admitted(t, hook, meshed).Spec.InitContainers)
	require.InDelta(t, 1, testutil.ToFloat64(hook.metrics.succeeded.WithLabelValues("orders")), 0, "it is one pod")
}

func TestDecisions(t *testing.T) {
	on := map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders"}
	for _, tt := range []struct {
		name    string
		user    authenticationv1.UserInfo
		pod     []byte
		change  func(*admissionv1.AdmissionReview)
		denied  string
		patched bool
		log     string
		warning string
		failed  string // reason
	}{
		{name: "sidecar", pod: podJSON(t, on), patched: true, log: `level=info msg="sidecar injected: annotation dapr.io/enabled is \"true\"" app_id=orders`},
		{name: "not wanted", pod: podJSON(t, nil), log: `level=info msg="no sidecar: annotation dapr.io/enabled is not set"`},
		{name: "requester", user: authenticationv1.UserInfo{Username: "alice"}, pod: podJSON(t, on), failed: reasonRequester,
			log: `level=error msg="no sidecar: user \"alice\" created the pod`, warning: "no sidecar: user"},
		{name: "requester of a pod without annotations", user: authenticationv1.UserInfo{Username: "alice"}, pod: podJSON(t, nil),
			log: `level=info msg="no sidecar: annotation dapr.io/enabled is not set"`},
		{name: "requester of a bad pod", user: authenticationv1.UserInfo{Username: "alice"}, pod: podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "A.B"}),
			failed: reasonRequester, log: "no sidecar: user", warning: "no sidecar"},
		{name: "app id", pod: podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/id": "Orders"}), failed: reasonAppID,
			denied: `annotation dapr.io/app-id "Orders" must consist of lower-case letters`, log: `level=error msg="rejected: annotation dapr.io/app-id`},
		{name: "warning", pod: podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders", "dapr.io/app-port": "many"}), patched: true,
			log: `level=warning msg="annotation dapr.io/app-port \"many\" is ignored`, warning: `annotation dapr.io/app-port "many" is ignored`},
		{name: "components", pod: podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders", "dapr.io/inject-pluggable-components": "true"}),
			failed: reasonComponents, denied: "no components", log: "rejected: no components"},
		{name: "Windows", pod: bytes.Replace(podJSON(t, on), []byte(`"spec":{`), []byte(`"spec":{"os":{"name":"windows"},`), 1),
			log: "no sidecar: the pod runs on Windows", warning: "dapr.io/sidecar-image"},
		{name: "no pod", pod: []byte(`[]`), failed: reasonRequest, denied: "the object is not a pod", log: "rejected: the object is not a pod"},
		{name: "another kind", pod: podJSON(t, on), change: func(r *admissionv1.AdmissionReview) { r.Request.Kind.Kind = "Service" }, log: "the webhook only handles pods"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			hook, log := newWebhook(t)
			server := httptest.NewServer(hook)
			defer server.Close()
			if tt.user.Username == "" {
				tt.user = controller
			}
			review := question(t, tt.user, tt.pod)
			if tt.change != nil {
				tt.change(&review)
			}
			response := ask(t, server.Client(), server.URL, review)
			require.Nil(t, response.Request)
			require.EqualValues(t, "uid-1", response.Response.UID)
			require.Equal(t, tt.denied == "", response.Response.Allowed)
			if tt.denied != "" {
				require.Contains(t, response.Response.Result.Message, tt.denied)
			}
			require.Equal(t, tt.patched, len(response.Response.Patch) > 0)
			require.Contains(t, strings.Join(response.Response.Warnings, "\n"), tt.warning)
			require.Contains(t, log.String(), tt.log)
			require.Contains(t, log.String(), tt.user.Username, "who asked")

			require.InDelta(t, 1, testutil.ToFloat64(hook.metrics.requests), 0)
			succeeded, failed := 0, 0
			if tt.patched {
				succeeded = 1
				require.InDelta(t, 1, testutil.ToFloat64(hook.metrics.succeeded.WithLabelValues("orders")), 0)
			}
			if tt.failed != "" {
				failed = 1
				require.InDelta(t, 1, testutil.ToFloat64(hook.metrics.failed.MustCurryWith(map[string]string{"reason": tt.failed})), 0)
			}
			require.Equal(t, succeeded, testutil.CollectAndCount(hook.metrics.succeeded))
			require.Equal(t, failed, testutil.CollectAndCount(hook.metrics.failed))
		})
	}
}

func TestInvalidReviews(t *testing.T) {
	hook, _ := newWebhook(t)
	server := httptest.NewServer(hook)
	defer server.Close()
	for _, tt := range []struct {
		contentType, body string
		code              int
		want              string
	}{
		{"text/plain", `{}`, http.StatusUnsupportedMediaType, "use application/json"},
		{"application/json", `x`, http.StatusBadRequest, "is not an AdmissionReview"},
		{"application/json", `{"kind":"AdmissionReview","apiVersion":"admission.k8s.io/v2"}`, http.StatusBadRequest, "send an AdmissionReview of admission.k8s.io/v1 or v1beta1"},
		{"application/json", `{"kind":"AdmissionReview","apiVersion":"admission.k8s.io/v1"}`, http.StatusBadRequest, "has no request"},
		{"application/json", `"` + strings.Repeat("x", maxReview) + `"`, http.StatusBadRequest, "too large"},
	} {
		resp, err := server.Client().Post(server.URL, tt.contentType, strings.NewReader(tt.body))
		require.NoError(t, err)
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, tt.code, resp.StatusCode)
		require.Contains(t, string(text), tt.want)
	}
}

func TestOldReviewVersion(t *testing.T) {
	hook, _ := newWebhook(t)
	server := httptest.NewServer(hook)
	defer server.Close()
	review := question(t, controller, podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders"}))
	review.APIVersion = "admission.k8s.io/v1beta1"
	response := ask(t, server.Client(), server.URL, review)
	require.Equal(t, "admission.k8s.io/v1beta1", response.APIVersion)
	require.Equal(t, admissionv1.PatchTypeJSONPatch, *response.Response.PatchType)
}

// The pods of the walkthrough, as their Deployments create them.
func TestTheWalkthrough(t *testing.T) {
	hook, _ := newWebhook(t)
	server := httptest.NewServer(hook)
	defer server.Close()
	for name, id := range map[string]string{"node-legacy": "nodeapp", "node": "nodeapp", "python": "pythonapp"} {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile("../../resource/inject/testdata/" + name + ".yaml")
			require.NoError(t, err)
			pod, err := yaml.YAMLToJSON(text)
			require.NoError(t, err)
			response := ask(t, server.Client(), server.URL, question(t, controller, pod))
			require.True(t, response.Response.Allowed)
			require.Empty(t, response.Response.Warnings)
			got := patched(t, pod, response.Response.Patch)
			require.Len(t, got.Spec.Containers, 1)
			sidecar := got.Spec.InitContainers[len(got.Spec.InitContainers)-1]
			require.Equal(t, "daprd", sidecar.Name)
			require.Contains(t, strings.Join(sidecar.Args, " "), " --app-id "+id+" ")
			require.Equal(t, strings.HasPrefix(name, "node"), strings.Contains(strings.Join(sidecar.Args, " "), " --app-port 3000 "))
			require.Contains(t, sidecar.Env, corev1.EnvVar{Name: "NAMESPACE", Value: "shop"})
		})
	}
}

func patched(t *testing.T, pod, patch []byte) corev1.Pod {
	t.Helper()
	p, err := jsonpatch.DecodePatch(patch)
	require.NoError(t, err)
	text, err := p.Apply(pod)
	require.NoError(t, err)
	var got corev1.Pod
	require.NoError(t, json.Unmarshal(text, &got))
	return got
}

// Each value of a label needs memory until the process ends.
func TestInvalidAppIDIsNoLabel(t *testing.T) {
	hook, _ := newWebhook(t)
	server := httptest.NewServer(hook)
	defer server.Close()
	pod := podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": strings.Repeat("a", 1<<20)})
	require.False(t, ask(t, server.Client(), server.URL, question(t, controller, pod)).Response.Allowed)
	require.InDelta(t, 1, testutil.ToFloat64(hook.metrics.failed.WithLabelValues("", reasonAppID)), 0)
}

func TestMetricsOfManyApps(t *testing.T) {
	hook, _ := newWebhook(t)
	for i := range 1010 {
		pod := podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "job-" + strconv.Itoa(i)})
		require.NotEmpty(t, hook.review(t.Context(), question(t, controller, pod).Request).Patch)
	}
	require.Equal(t, 1001, testutil.CollectAndCount(hook.metrics.succeeded))
	require.InDelta(t, 10, testutil.ToFloat64(hook.metrics.succeeded.WithLabelValues("")), 0)
}

func TestADryRunLearnsTheRuntime(t *testing.T) {
	hook, _ := newWebhook(t)
	settings := hook.settings()
	settings.ImagePullSecrets = []string{"login"}
	hook.settings = func() inject.Settings { return settings }
	pod := podJSON(t, map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders", inject.RuntimeAnnotation: ""})
	for user, getsSidecar := range map[string]bool{controller.Username: true, "alice": false} {
		request := question(t, authenticationv1.UserInfo{Username: user}, pod).Request
		request.DryRun = new(true)
		got := patched(t, pod, hook.review(t.Context(), request).Patch)
		require.Equal(t, inject.Runtime{Image: settings.Image, PullSecrets: []string{"login"}}, inject.RuntimeOf(&got), user)
		require.Equal(t, getsSidecar, inject.HasSidecar(&got), user)
	}
	created := admitted(t, hook, pod)
	require.Zero(t, inject.RuntimeOf(&created))
}
