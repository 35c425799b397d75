package installer

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const ownImage = "ghcr.io/hyperdapr/dapr:1.2.3"

var pinnedImage = ownImage + "@sha256:" + strings.Repeat("a", 64)

func imagesIn(t *testing.T, f fixture) []string {
	t.Helper()
	p, err := new(ControlPlane).checkImages(t.Context(), helm.Request{}, f.helm.Releases[len(f.helm.Releases)-1])
	require.NoError(t, err)
	return p.names
}

func TestReleasePinsOnlyItsOwnImage(t *testing.T) {
	for set, want := range map[string][]string{
		"global.logAsJson=true":                    {pinnedImage},
		"global.registry=mirror.example/team":      {"mirror.example/team/dapr:1.2.3"},
		"global.tag=1.2":                           {"ghcr.io/hyperdapr/dapr:1.2"},
		"global.pinnedImage=":                      {ownImage},
		"dapr_sidecar_injector.image.name=a/daprd": {"a/daprd", pinnedImage},
	} {
		f := newFixture(t)
		f.images.pinned = pinnedImage
		f.mustInstall(t, set)
		require.Equal(t, want, imagesIn(t, f), set)
	}
}

func TestUpgradeReplacesTheDigest(t *testing.T) {
	f := newFixture(t)
	f.images.pinned = pinnedImage
	f.mustInstall(t)
	_, stored := f.helm.Releases[0].Values.Lookup("global", "pinnedImage")
	require.False(t, stored, "an older chart would refuse the value")

	f.Version, f.images.pinned = "1.3.0", "ghcr.io/hyperdapr/dapr:1.3.0@sha256:"+strings.Repeat("b", 64)
	plan, err := f.PlanUpgrade(t.Context(), UpgradeOptions{Timeout: time.Minute})
	require.NoError(t, err)
	require.NoError(t, f.Upgrade(t.Context(), plan, f.cluster))
	require.Equal(t, []string{f.images.pinned}, imagesIn(t, f))
}

// withNodes returns a cluster with a Windows node and a Linux node for each processor.
func withNodes(architectures ...string) *fake.Clientset {
	node := func(system, architecture string) runtime.Object {
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{
			Name: system + architecture, Labels: map[string]string{corev1.LabelOSStable: system, corev1.LabelArchStable: architecture},
		}}
	}
	all := []runtime.Object{node("windows", "amd64")}
	for _, architecture := range architectures {
		all = append(all, node("linux", architecture))
	}
	return fake.NewClientset(all...)
}

// armRegistry serves the image HOST/arm/dapr:1.2.3, which is for arm64, and returns the host.
func armRegistry(t *testing.T) string {
	t.Helper()
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	host := strings.TrimPrefix(server.URL, "http://")
	ref, err := name.NewTag(host + "/arm/dapr:1.2.3")
	require.NoError(t, err)
	require.NoError(t, remote.WriteIndex(ref, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{
		Add: empty.Image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: "arm64"}},
	})))
	return host
}

func TestImageIsComparedWithTheNodes(t *testing.T) {
	host := armRegistry(t)
	arm := "global.registry=" + host + "/arm"
	locked := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer locked.Close()
	hidden := withNodes("amd64")
	hidden.PrependReactor("list", "nodes", func(k8stesting.Action) (bool, runtime.Object, error) { return true, nil, errors.New("forbidden") })
	for name, tt := range map[string]struct {
		cluster          *fake.Clientset
		set, pinned, own string
		refusal, warning string
		confined         bool
	}{
		"it fits":                             {cluster: withNodes("arm64"), set: arm},
		"no node fits":                        {cluster: withNodes("amd64"), set: arm, refusal: "/arm/dapr:1.2.3 is for arm64, but the cluster has nodes with amd64; "},
		"some nodes fit":                      {cluster: withNodes("amd64", "arm64"), set: arm, warning: "stays on the nodes with arm64", confined: true},
		"the chosen nodes do not fit":         {cluster: withNodes("amd64", "arm64"), set: arm + ",global.daprControlPlaneArch=amd64", refusal: "is for arm64"},
		"nodes come on demand":                {cluster: withNodes("amd64"), set: arm + ",global.daprControlPlaneArch=arm64", warning: "Pods may not start", confined: true},
		"the nodes cannot be listed":          {cluster: hidden, set: arm},
		"it is missing":                       {cluster: withNodes("amd64"), set: "global.registry=" + host + "/none", warning: "/none/dapr:1.2.3 is not in its registry"},
		"only the nodes may ask the registry": {cluster: withNodes("amd64"), set: "global.registry=" + strings.TrimPrefix(locked.URL, "http://")},
		"it is never pulled":                  {cluster: withNodes("amd64"), set: arm + ",global.imagePullPolicy=Never"},
		"a build from source":                 {cluster: withNodes("amd64"), own: "arm64", warning: "the image that this dapr builds is for arm64"},
		"a release":                           {cluster: withNodes("s390x"), pinned: pinnedImage, refusal: "is for amd64 and arm64, but the cluster has nodes with s390x"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.images = imageSource{cluster: tt.cluster, pinned: tt.pinned, own: []string{"amd64", "arm64"}}
			if tt.own != "" {
				f.images.own = []string{tt.own}
			}
			o := options
			o.Values = helm.Values{}
			require.NoError(t, o.Values.Set(tt.set))
			err := f.Install(t.Context(), o, f.cluster)
			if tt.refusal != "" {
				require.ErrorContains(t, err, tt.refusal)
				require.Empty(t, f.cluster.log, "nothing is changed")
				return
			}
			require.NoError(t, err)
			require.Equal(t, tt.warning != "", strings.HasPrefix(f.cluster.log[1], "! "), f.cluster.log[1])
			require.Contains(t, f.cluster.log[1], tt.warning)
			require.Equal(t, tt.confined, !strings.Contains(f.helm.Releases[0].Manifest, "values: [amd64, arm64]"))

			plan, err := f.PlanUpgrade(t.Context(), UpgradeOptions{Timeout: time.Minute})
			require.NoError(t, err)
			require.Empty(t, plan.Objects, "an upgrade decides the same")
		})
	}
}

// stuckCluster reports no problem, like a first workload that waits for another one. Its wait succeeds at the second
// listing of the pods, unless it is given up.
type stuckCluster struct {
	*fakeCluster
	listed chan struct{}
}

func (c stuckCluster) WaitReady(ctx context.Context, _, _ string, _ kubernetes.Progress) error {
	for range 2 {
		select {
		case <-c.listed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// withWaitingPod gives the installation a pod whose container waits. The channel gets a value for each listing.
func withWaitingPod(t *testing.T, f fixture, image, reason, message string) chan struct{} {
	t.Helper()
	cluster, listed := withNodes("amd64"), make(chan struct{}, 100)
	cluster.PrependReactor("list", "pods", func(a k8stesting.Action) (bool, runtime.Object, error) {
		if a.GetNamespace() == "" { // the search for running sidecars
			return false, nil, nil
		}
		listed <- struct{}{}
		pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "p", Labels: podLabels(t, f)}}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
			Image: image, State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}},
		}}
		return true, &corev1.PodList{Items: []corev1.Pod{pod}}, nil
	})
	f.images.cluster = cluster
	return listed
}

func TestWaitEndsForAnImageThatNeverComes(t *testing.T) {
	const denied = "failed to authorize: failed to fetch anonymous token: unexpected status: 403 Forbidden"
	for _, tt := range []struct {
		image, reason, message, set string
		ends                        bool
	}{
		{ownImage, "ErrImagePull", `rpc error: code = NotFound desc = failed to resolve reference "x": x: not found`, "", true},
		{ownImage, "ImagePullBackOff", "Back-off pulling image: ErrImagePull: no match for platform in manifest", "", true},
		{ownImage, "ErrImageNeverPull", "", "", true},
		{ownImage, "ErrImagePull", denied, "", true},
		{ownImage, "ErrImagePull", denied, "global.imagePullSecrets=later", false},
		{ownImage, "ErrImagePull", "429 Too Many Requests", "", false},
		{ownImage, "ErrImagePull", "dial tcp: i/o timeout", "", false},
		{ownImage, "CreateContainerConfigError", "secret: not found", "", false},
		{"old.example/dapr:1", "ErrImageNeverPull", "", "", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			f.Cluster = stuckCluster{f.cluster, withWaitingPod(t, f, tt.image, tt.reason, tt.message)}
			o := options
			o.Values = helm.Values{}
			require.NoError(t, o.Values.Set(tt.set))
			err := f.Install(t.Context(), o, f.cluster)
			if !tt.ends {
				require.NoError(t, err, tt)
				return
			}
			require.ErrorContains(t, err, "the control plane cannot start: pod p: the image "+ownImage, tt)
			require.Contains(t, f.cluster.log, "delete namespace dapr-system")
		})
	}
}

func TestFailedPullIsReportedWithoutWaiting(t *testing.T) {
	f := newFixture(t)
	withWaitingPod(t, f, ownImage, "ErrImagePull", "no route")
	require.NoError(t, f.Install(t.Context(), InstallOptions{Namespace: installation.DefaultNamespace, Timeout: time.Minute}, f.cluster))
	require.Contains(t, f.cluster.log, "! pod p: the image "+ownImage+" cannot be pulled: no route; "+imageAdvice)
}

func TestSlowPullIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, began := newFixture(t), time.Now()
		withWaitingPod(t, f, ownImage, "ContainerCreating", "")
		require.NoError(t, f.Install(t.Context(), InstallOptions{Namespace: installation.DefaultNamespace, Timeout: time.Minute}, f.cluster))
		require.Equal(t, firstPullTimeout, time.Since(began))
		require.NotContains(t, strings.Join(f.cluster.log, "\n"), "! pod")
	})
}

// podLabels returns the labels that the installed chart gives to the scheduler's pods.
func podLabels(t *testing.T, f fixture) map[string]string {
	t.Helper()
	set, err := schedulerOf(f.helm.Releases[0])
	require.NoError(t, err)
	return set.Spec.Template.Labels
}
