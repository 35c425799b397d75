package release

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	authv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helmtest"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/appimage"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/podcheck"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// fakeCluster runs the project shop, with the apps billing and orders. It is also its Helm and its user. Its pods are
// ready as soon as Helm has changed their Deployment.
type fakeCluster struct {
	helmtest.Runner

	t       *testing.T
	dir     string
	client  *kubernetes.Client
	objects *fake.Clientset
	// crashes decides whether the new pods of an app fail. Their log is "fake logs".
	crashes func(*appsv1.Deployment) bool
	// restarts has the apps whose pods were replaced, and screen what the user has seen.
	restarts []string
	screen   strings.Builder
	declines bool
}

// withDiscovery is a fake with a real client for discovery, since that of the fake cannot send requests.
type withDiscovery struct {
	*fake.Clientset
	real discovery.DiscoveryInterfaces
}

func (c withDiscovery) Discovery() discovery.DiscoveryInterfaces { return c.real }

// serveDiscovery lists the kinds of the release, and says that each of its objects exists.
func serveDiscovery(w http.ResponseWriter, r *http.Request) {
	kinds := map[string][]string{"v1": {"ConfigMap", "Service"}, "apps/v1": {"Deployment"}, "networking.k8s.io/v1": {"NetworkPolicy"}, "dapr.io/v1alpha1": {"Component", "Configuration"}}
	version := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/apis/"), "/api/")
	var body any = map[string]string{"gitVersion": "v1.33.0", "apiVersion": "v1", "kind": "Any"}
	switch {
	case r.URL.Path == "/api":
		body = metav1.APIVersions{Versions: []string{"v1"}}
	case r.URL.Path == "/apis":
		var list metav1.APIGroupList
		for groupVersion := range kinds {
			if group, version, hasGroup := strings.Cut(groupVersion, "/"); hasGroup {
				list.Groups = append(list.Groups, metav1.APIGroup{Name: group, Versions: []metav1.GroupVersionForDiscovery{{GroupVersion: groupVersion, Version: version}}})
			}
		}
		body = list
	case kinds[version] != nil:
		list := metav1.APIResourceList{GroupVersion: version}
		for _, kind := range kinds[version] {
			list.APIResources = append(list.APIResources, metav1.APIResource{Name: strings.ToLower(kind) + "s", Kind: kind, Namespaced: true})
		}
		body = list
	case strings.Contains(r.URL.Path, "openshift"):
		w.WriteHeader(http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(body)
}

func newFakeCluster(t *testing.T) *fakeCluster {
	t.Helper()
	c := &fakeCluster{t: t, dir: t.TempDir(), Runner: helmtest.Runner{Namespace: "shop", Now: time.Now}}
	server := httptest.NewServer(http.HandlerFunc(serveDiscovery))
	t.Cleanup(server.Close)
	c.write("kubeconfig", fmt.Sprintf("---\n{current-context: a, contexts: [{name: a, context: {cluster: a}}], clusters: [{name: a, cluster: {server: %q}}]}", server.URL))
	var err error
	c.client, err = kubernetes.Connect(kubernetes.Options{Kubeconfig: filepath.Join(c.dir, "kubeconfig")})
	require.NoError(t, err)

	controlPlane := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "dapr-system", Name: "sentry", Labels: map[string]string{"app": "dapr-sentry"}}}
	c.objects = fake.NewSimpleClientset(controlPlane)
	c.objects.PrependReactor("create", "selfsubjectaccessreviews", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, &authv1.SelfSubjectAccessReview{Status: authv1.SubjectAccessReviewStatus{Allowed: true}}, nil
	})
	c.objects.PrependReactor("create", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: inject.ContainerName}}}}, nil
	})
	c.client.Clientset = withDiscovery{c.objects, c.client.Clientset.Discovery()}

	const app = "appDirPath: ., resourcesPaths: [resources], restart: always}\n"
	c.write("dapr.yaml", "version: 1\nname: shop\napps:\n- {appID: billing, "+app+"- {appID: orders, "+app)
	c.write("Dockerfile", "FROM scratch\nUSER 1000\nCMD [\"/app\"]\n")
	c.write("resources/secrets.yaml", "{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: secrets}, spec: {type: secretstores.local.file, version: v1,\n"+
		"  metadata: [{name: secretsFile, value: secrets.json}, {name: optional, value: 'true'}]}}")
	return c
}

func (c *fakeCluster) write(name, text string) {
	path := filepath.Join(c.dir, name)
	require.NoError(c.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(c.t, os.WriteFile(path, []byte(text), 0o600))
}

// newRegistry returns the name of an empty one.
func newRegistry(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://") + "/team"
}

// pushImage returns the reference of a new image, as a deployment writes it.
func pushImage(t *testing.T, registry, tag string) string {
	t.Helper()
	image, err := random.Image(64, 1)
	require.NoError(t, err)
	config, err := image.ConfigFile()
	require.NoError(t, err)
	config.Architecture = "arm64"
	config.Config.User = "1000"
	image, err = mutate.ConfigFile(image, config)
	require.NoError(t, err)
	ref, err := name.NewTag(registry + "/shop:" + tag)
	require.NoError(t, err)
	require.NoError(t, remote.Write(ref, image))
	digest, err := image.Digest()
	require.NoError(t, err)
	return ref.String() + "@" + digest.String()
}

// command returns a deployment without facts, as each command begins with.
func (c *fakeCluster) command() *Deployment {
	c.restarts = nil
	c.screen.Reset()
	r := &Release{Cluster: c.client, Name: "shop", Namespace: "shop", UI: c, Timeout: time.Minute, helm: c}
	if c.crashes != nil {
		r.Timeout = time.Second
	}
	return &Deployment{
		Release: r, Builder: &appimage.Builder{}, Out: &c.screen,
		Checker: podcheck.Checker{Factory: &cmdutil.Factory{}, Cluster: c.client, Namespace: "shop"},
	}
}

// ofTree returns the deployment of the project's files.
func (c *fakeCluster) ofTree(commit string, set ...string) *Deployment {
	file, err := runfile.Source{Path: c.dir}.Read(nil)
	require.NoError(c.t, err)
	d := c.command()
	d.Facts = plan.Facts{Namespace: "shop"}
	d.Facts.Overrides, err = projectchart.ReadOverrides(nil, set)
	require.NoError(c.t, err)
	d.Project, d.Facts.Obstacles = mapping.Of(file, mapping.Options{Given: d.Facts.Overrides.Given})
	d.Facts.Project = d.Project
	d.Facts.Provenance = projectchart.Provenance{Action: projectchart.Deploy, Commit: commit, Files: d.Project.Checksums(file)}
	return d
}

// deploy deploys a finished image, and reports whether the release has changed.
func (c *fakeCluster) deploy(image, commit string) bool {
	c.t.Helper()
	d := c.ofTree(commit, "images.shop="+image)
	d.Builder.Registry, _, _ = strings.Cut(image, "/shop:")
	changed, err := d.Run(c.t.Context())
	require.NoError(c.t, err)
	return changed
}

func (c *fakeCluster) status() Status {
	status, err := c.command().Status(c.t.Context())
	require.NoError(c.t, err)
	return status
}

func (c *fakeCluster) Install(ctx context.Context, r helm.Request) (*helm.Release, error) {
	defer c.rollOut()
	return c.Runner.Install(ctx, r)
}

func (c *fakeCluster) Upgrade(ctx context.Context, r helm.Request) (*helm.Release, error) {
	defer c.rollOut()
	c.Releases = c.Releases[max(0, len(c.Releases)-helm.HistoryKept+1):]
	return c.Runner.Upgrade(ctx, r)
}

func (c *fakeCluster) Rollback(ctx context.Context, name string, revision int, timeout time.Duration) error {
	defer c.rollOut()
	return c.Runner.Rollback(ctx, name, revision, timeout)
}

// rollOut does what Helm and the controllers do for the newest revision.
func (c *fakeCluster) rollOut() {
	objects, err := kubernetes.DecodeObjects([]byte(c.Releases[len(c.Releases)-1].Manifest))
	require.NoError(c.t, err)
	ctx, deployments, pods := c.t.Context(), c.objects.AppsV1().Deployments("shop"), c.objects.CoreV1().Pods("shop")
	for _, object := range plan.Deployments(objects) {
		app := new(appsv1.Deployment)
		require.NoError(c.t, projectchart.Convert(object.Object, app))
		if old, err := deployments.Get(ctx, app.Name, metav1.GetOptions{}); err == nil && old.Spec.Template.String() != app.Spec.Template.String() {
			c.restarts = append(c.restarts, app.Name)
		}
		deployments.Delete(ctx, app.Name, metav1.DeleteOptions{})
		pods.Delete(ctx, app.Name, metav1.DeleteOptions{})
		n := *cmp.Or(app.Spec.Replicas, new(int32(1)))
		app.Status = appsv1.DeploymentStatus{Replicas: n, UpdatedReplicas: n, ReadyReplicas: n, AvailableReplicas: n}
		if c.crashes != nil && c.crashes(app) {
			app.Status.Replicas++
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: app.Name, Labels: app.Spec.Template.Labels}}
			ended := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error"}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: projectchart.AppContainer, State: ended}}
			require.NoError(c.t, c.objects.Tracker().Add(pod))
		}
		_, err := deployments.Create(ctx, app, metav1.CreateOptions{})
		require.NoError(c.t, err)
	}
}

func (c *fakeCluster) Spin(string) func(error)         { return func(error) {} }
func (c *fakeCluster) Info(format string, args ...any) { c.Warning(format, args...) }
func (c *fakeCluster) Warning(format string, args ...any) {
	c.screen.WriteString(printable.Sprintf(format, args...) + "\n")
}

func (c *fakeCluster) Confirm(question string) (bool, error) {
	c.Info("%s", question)
	return !c.declines, nil
}
