package joinpods

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	authv1 "k8s.io/api/authorization/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

var (
	optedIn = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	optIn   = &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "dapr-join", CreationTimestamp: metav1.NewTime(optedIn)}}
)

// fakeCluster has a version, which the library's fake cannot respond.
type fakeCluster struct {
	*fake.Clientset
	version discovery.DiscoveryInterfaces
	// denied is a resource for which the user has no rights.
	denied string
}

func (c *fakeCluster) Discovery() discovery.DiscoveryInterfaces { return c.version }

func newCluster(t *testing.T, objects ...runtime.Object) *fakeCluster {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"gitVersion":"v1.33.0"}`) }))
	t.Cleanup(server.Close)
	c := &fakeCluster{Clientset: fake.NewClientset(objects...), version: discovery.NewDiscoveryClientForConfigOrDie(&rest.Config{Host: server.URL})}
	jobs := 0
	c.PrependReactor("*", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if action.GetResource().Resource == c.denied {
			return true, nil, apierrors.NewForbidden(action.GetResource().GroupResource(), "", errors.New("no"))
		}
		if create, ok := action.(clienttesting.CreateActionImpl); ok {
			switch o := create.Object.(type) {
			case *authv1.SelfSubjectAccessReview:
				asked := o.Spec.ResourceAttributes
				o.Status.Allowed = !slices.Contains([]string{asked.Resource, asked.Resource + "/" + asked.Subresource}, c.denied)
				return true, o, nil
			case *batchv1.Job:
				jobs++
				o.UID, o.CreationTimestamp = types.UID(fmt.Sprint("job-", jobs)), metav1.Now()
			}
		}
		return false, nil, nil
	})
	return c
}

func (c *fakeCluster) target(o Options) *Target {
	o.Namespace = "team"
	return New(&kubernetes.Client{Clientset: c}, o)
}

// injected returns a running pod as the injector has made it, a minute after the opt-in.
func injected(t *testing.T, template corev1.PodTemplateSpec, allowed bool, change ...func(*corev1.Pod)) *corev1.Pod {
	t.Helper()
	settings := inject.Defaults("dapr:1", "dapr-system")
	settings.Join = allowed
	result, err := inject.Pod(&corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}, settings)
	require.NoError(t, err)
	require.Empty(t, result.Warnings)
	pod := result.Pod
	pod.Namespace, pod.Name, pod.CreationTimestamp = "team", result.AppID+"-1", metav1.NewTime(optedIn.Add(time.Minute))
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "daprd", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	for _, c := range change {
		c(pod)
	}
	return pod
}

func app(id string, annotations ...string) corev1.PodTemplateSpec {
	all := map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": id}
	for pair := range slices.Chunk(annotations, 2) {
		all["dapr.io/"+pair[0]] = pair[1]
	}
	return corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: all}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}}}}
}

func TestRefusalsNameTheFix(t *testing.T) {
	shop := injected(t, app("shop"), true)
	scaledDown := &corev1.Service{ObjectMeta: metav1.ObjectMeta{
		Namespace: "team", Name: "shop-dapr", OwnerReferences: []metav1.OwnerReference{{Kind: "Deployment", Name: "web", Controller: new(true)}},
	}}
	for want, tt := range map[string]struct {
		objects []runtime.Object
		denied  string
	}{
		"kubectl create configmap dapr-join -n team\n  dapr restart -k -n team shop": {objects: []runtime.Object{shop}},
		"started before the namespace team opted in to joining; replace the pods: dapr restart": {objects: []runtime.Object{
			optIn, injected(t, app("shop"), false, func(p *corev1.Pod) { p.CreationTimestamp.Time = optedIn.Add(-time.Hour) }),
		}},
		`too old: ask the cluster's admin for "dapr upgrade -k"`:  {objects: []runtime.Object{optIn, injected(t, app("shop"), false)}},
		"remove the annotation dapr.io/unix-domain-socket-path":   {objects: []runtime.Object{optIn, injected(t, app("shop", "unix-domain-socket-path", "/s"), true)}},
		"pods/portforward: create in the namespace team":          {objects: []runtime.Object{optIn, shop}, denied: "pods/portforward"},
		"get configmaps in the namespace team":                    {objects: []runtime.Object{optIn, shop}, denied: "configmaps"},
		"get jobs in the namespace team":                          {objects: []runtime.Object{optIn}, denied: "jobs"},
		"or set DAPR_API_TOKEN":                                   {objects: []runtime.Object{optIn, injected(t, app("shop", "api-token-secret", "api"), true)}, denied: "secrets"},
		`did you mean "shops"? To join as an app that is not dep`: {objects: []runtime.Object{optIn, injected(t, app("shops"), true)}},
		"did you mean --namespace other?":                         {objects: []runtime.Object{optIn, injected(t, app("shop"), true, func(p *corev1.Pod) { p.Namespace = "other" })}},
		"kubectl scale -n team deployment/web --replicas=1":       {objects: []runtime.Object{optIn, scaledDown}},
		"none of its sidecars runs":                               {objects: []runtime.Object{optIn, injected(t, app("shop"), true, func(p *corev1.Pod) { p.Status.ContainerStatuses = nil })}},
		"delete that Job, or choose another app id":               {objects: []runtime.Object{optIn, &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "shop-join"}}}},
	} {
		c := newCluster(t, tt.objects...)
		c.denied = tt.denied
		target := c.target(Options{AppID: "shop"})
		_, err := target.Prepare(t.Context())
		require.ErrorContains(t, err, want)
		require.NoError(t, target.Close(t.Context()))
		for _, action := range c.Actions() {
			require.False(t, action.Matches("create", "jobs") || action.Matches("delete", "jobs"), want)
		}
	}
}

func TestDeployedAppNeverGetsAHolder(t *testing.T) {
	secret := func(name string) *corev1.Secret {
		return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: name}, Data: map[string][]byte{"token": []byte(name + "-token")}}
	}
	c := newCluster(t, optIn, secret("api"), secret("app"), injected(t, app("shop", "api-token-secret", "api", "app-token-secret", "app"), true))
	target := c.target(Options{AppID: "shop"})
	got, err := target.Prepare(t.Context())
	require.NoError(t, err)
	require.Equal(t, join.App{Cluster: got.Cluster, Namespace: "team", Deployed: true, APIToken: "api-token", AppToken: "app-token"}, got)

	require.NoError(t, c.CoreV1().Pods("team").Delete(t.Context(), "shop-1", metav1.DeleteOptions{}))
	_, err = target.Prepare(t.Context())
	require.ErrorContains(t, err, "none of its sidecars runs")
	require.NotErrorIs(t, err, join.ErrPermanent, "the pods may be being replaced")
}

func TestFollowOutlastsAWatch(t *testing.T) {
	first := injected(t, app("shop", "grpc-port", "50005"), true)
	c := newCluster(t, optIn, first)
	watches := make(chan *watch.FakeWatcher, 2)
	c.PrependWatchReactor("pods", func(clienttesting.Action) (bool, watch.Interface, error) {
		w := watch.NewFake()
		watches <- w
		return true, w, nil
	})
	target := c.target(Options{AppID: "shop"})
	_, err := target.Prepare(t.Context())
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	updates := make(chan []join.Sidecar, 10)
	var following sync.WaitGroup
	following.Go(func() { err = target.Follow(ctx, func(s []join.Sidecar) { updates <- s }) })
	want := []join.Sidecar{{Name: "shop-1", HTTPPort: 3500, GRPCPort: 50005}}
	require.Equal(t, want, <-updates)

	w, ending := <-watches, first.DeepCopy()
	ending.DeletionTimestamp = new(metav1.Now())
	w.Modify(ending)
	require.True(t, (<-updates)[0].Terminating)
	w.Delete(ending)
	require.Empty(t, <-updates)
	w.Error(&metav1.Status{Code: http.StatusGone})
	require.Equal(t, want, <-updates, "the pods are listed again")
	cancel()
	following.Wait()
	require.NoError(t, err)
}

// held prepares a holder, and returns its Job.
func held(t *testing.T, c *fakeCluster, target *Target) *batchv1.Job {
	t.Helper()
	got, err := target.Prepare(t.Context())
	require.NoError(t, err)
	require.False(t, got.Deployed)
	job, err := c.BatchV1().Jobs("team").Get(t.Context(), "shop-join", metav1.GetOptions{})
	require.NoError(t, err)
	service, err := c.CoreV1().Services("team").Get(t.Context(), "shop-dapr", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, job.UID, service.OwnerReferences[0].UID)
	return job
}

func TestLifeOfAHolder(t *testing.T) {
	c := newCluster(t, optIn, injected(t, app("shops", "sidecar-memory-limit", "1Gi"), true))
	target := c.target(Options{AppID: "shop", AppProtocol: "grpc", NewApp: true})
	jobs := c.BatchV1().Jobs("team")
	job := held(t, c, target)
	require.EqualValues(t, 600, *job.Spec.ActiveDeadlineSeconds)
	require.Equal(t, "1Gi", job.Spec.Template.Annotations["dapr.io/sidecar-memory-limit"], "for the namespace's quota")
	require.NotNil(t, job.Spec.TTLSecondsAfterFinished)

	job.CreationTimestamp.Time = time.Now().Add(-time.Hour)
	require.NoError(t, c.Tracker().Update(batchv1.SchemeGroupVersion.WithResource("jobs"), job, "team"))
	shared := held(t, c, c.target(Options{AppID: "shop", AppProtocol: "grpc"}))
	require.Equal(t, job.UID, shared.UID, "a second session shares it")
	require.GreaterOrEqual(t, *shared.Spec.ActiveDeadlineSeconds, int64(3600+599))

	shared.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
	_, err := jobs.UpdateStatus(t.Context(), shared, metav1.UpdateOptions{})
	require.NoError(t, err)
	require.NotEqual(t, job.UID, held(t, c, target).UID, "one that was idle is replaced")

	require.NoError(t, c.Tracker().Add(injected(t, app("shop"), true)))
	require.ErrorContains(t, target.Follow(t.Context(), func([]join.Sidecar) { t.Error("the session moves to the deployed app") }), "has been deployed")
	require.NoError(t, target.Close(t.Context()))
	_, err = jobs.Get(t.Context(), "shop-join", metav1.GetOptions{})
	require.True(t, apierrors.IsNotFound(err))
}

func TestUnusedHolderWithOtherSettingsIsReplaced(t *testing.T) {
	c := newCluster(t, optIn)
	held(t, c, c.target(Options{AppID: "shop", AppProtocol: "grpc"}))
	job := held(t, c, c.target(Options{AppID: "shop", AppProtocol: "http"}))
	require.Equal(t, "http", job.Spec.Template.Annotations["dapr.io/app-protocol"])
	require.NotContains(t, job.Spec.Template.Labels, azureIdentity)

	job = held(t, c, c.target(Options{AppID: "shop", AppProtocol: "http", ServiceAccount: "orders"}))
	require.Equal(t, "orders", job.Spec.Template.Spec.ServiceAccountName)
	require.Equal(t, "true", job.Spec.Template.Labels["azure.workload.identity/use"])
}

func TestHolderThatCannotStart(t *testing.T) {
	for want, tt := range map[string]struct {
		oldControlPlane, waits bool
		state                  corev1.ContainerState
	}{
		"It is too old":          {oldControlPlane: true},
		"ended with exit code 1": {state: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1}}},
		"cannot be pulled":       {waits: true, state: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}},
	} {
		c, told := newCluster(t, optIn), ""
		target := c.target(Options{AppID: "shop", Notify: func(s string) { told += s }})
		job := held(t, c, target)
		require.NoError(t, c.Tracker().Add(injected(t, job.Spec.Template, !tt.oldControlPlane, func(p *corev1.Pod) {
			p.OwnerReferences = []metav1.OwnerReference{{UID: job.UID, Controller: new(true)}}
			p.Status.ContainerStatuses[0].State = tt.state
		})))
		_, err := target.Prepare(t.Context())
		if tt.waits {
			require.NoError(t, err)
			require.Contains(t, told, want)
			continue
		}
		require.ErrorIs(t, err, join.ErrPermanent)
		require.ErrorContains(t, err, want)
	}
}

func TestNobodyIsAskedWithoutOptIn(t *testing.T) {
	c := newCluster(t, injected(t, app("shop"), false))
	client := &kubernetes.Client{Clientset: c}
	pods, err := client.Apps(t.Context(), "")
	require.NoError(t, err)
	c.ClearActions()
	sessions, err := Sessions(t.Context(), client, pods, "")
	require.NoError(t, err)
	require.Len(t, sessions, 1)
	require.Empty(t, c.Actions())
}
