package release

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
)

// jobCluster is an API server with Jobs, their pods and a Service. A Job ends as its entry in outcomes says.
type jobCluster struct {
	mu       sync.Mutex
	jobs     map[string]*batchv1.Job
	outcomes map[string]batchv1.JobConditionType
	// service is the JSON of the only Service, or nil.
	service json.RawMessage
	// changes has each request that has created or deleted something.
	changes []string
}

func (c *jobCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	body := c.respond(r)
	if body == nil {
		w.WriteHeader(http.StatusNotFound)
	} else if text, isText := body.(string); isText {
		fmt.Fprint(w, text)
	} else {
		json.NewEncoder(w).Encode(body)
	}
}

func (c *jobCluster) respond(r *http.Request) any {
	name := path.Base(r.URL.Path)
	body, _ := io.ReadAll(r.Body)
	switch {
	case r.URL.Path == "/api":
		return `{"versions": ["v1"]}`
	case r.URL.Path == "/apis":
		return `{"groups": [{"name": "batch", "versions": [{"groupVersion": "batch/v1", "version": "v1"}]}]}`
	case r.URL.Path == "/api/v1":
		return `{"groupVersion": "v1", "resources": [{"name": "services", "kind": "Service", "namespaced": true}]}`
	case r.URL.Path == "/apis/batch/v1":
		return `{"groupVersion": "batch/v1", "resources": [{"name": "jobs", "kind": "Job", "namespaced": true}]}`
	case name == "log":
		return "relation exists\n"
	case name == "pods":
		return corev1.PodList{Items: []corev1.Pod{c.podOf(strings.TrimPrefix(r.URL.Query().Get("labelSelector"), "job="))}}
	case name == "deployments" || name == "statefulsets" || name == "events" || name == "secrets": // Helm has its releases in Secrets.
		return "{}"
	case name == "jobs" && r.Method == http.MethodPost:
		job := new(batchv1.Job)
		scheme.Codecs.UniversalDeserializer().Decode(body, nil, job)
		job.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"job": job.Name}}
		c.jobs[job.Name] = job
		c.changes = append(c.changes, "run "+job.Name)
		return job
	case name == "jobs":
		var list batchv1.JobList
		for _, name := range slices.Sorted(maps.Keys(c.jobs)) {
			list.Items = append(list.Items, *c.jobs[name])
		}
		return list
	case r.Method == http.MethodPatch:
		c.service = body
		c.changes = append(c.changes, "create "+name)
		return c.service
	case r.Method == http.MethodDelete:
		delete(c.jobs, name)
		if name == "shop-postgres" {
			c.service = nil
		}
		c.changes = append(c.changes, "delete "+name)
		return `{"apiVersion": "v1", "kind": "Status"}`
	case name == "shop-postgres" && c.service != nil:
		return c.service
	case c.jobs[name] != nil:
		if outcome := c.outcomes[name]; outcome != "" {
			c.jobs[name].Status.Conditions = []batchv1.JobCondition{{Type: outcome, Status: corev1.ConditionTrue}}
		}
		return c.jobs[name]
	}
	return nil
}

func (c *jobCluster) podOf(job string) corev1.Pod {
	status := corev1.ContainerStatus{Name: "app", Ready: true}
	pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: job + "-pod"}, Status: corev1.PodStatus{Phase: corev1.PodRunning}}
	if c.outcomes[job] == batchv1.JobFailed {
		pod.Status.Phase = corev1.PodFailed
		status.State.Terminated = &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 3}
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{status}
	return pod
}

// takeChanges returns the changes since its last call.
func (c *jobCluster) takeChanges() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	text := strings.Join(c.changes, ", ")
	c.changes = nil
	return text
}

func (c *jobCluster) set(job string, outcome batchv1.JobConditionType) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outcomes[job] = outcome
}

type silentUI struct{ UI }

func (silentUI) Spin(string) func(error) { return func(error) {} }
func (silentUI) Warning(string, ...any)  {}

// withMigrations returns a first deployment with a server and the migrations tables and seed, which complete.
func withMigrations(t *testing.T) (*Deployment, *jobCluster) {
	t.Helper()
	c := &jobCluster{jobs: map[string]*batchv1.Job{}, outcomes: map[string]batchv1.JobConditionType{"tables": batchv1.JobComplete, "seed": batchv1.JobComplete}}
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	text := fmt.Sprintf("---\n{current-context: a, contexts: [{name: a, context: {cluster: a}}], clusters: [{name: a, cluster: {server: %q}}]}", server.URL)
	require.NoError(t, os.WriteFile(kubeconfig, []byte(text), 0o600))
	cluster, err := kubernetes.Connect(kubernetes.Options{Kubeconfig: kubeconfig})
	require.NoError(t, err)

	d := &Deployment{Release: &Release{Cluster: cluster, Name: "shop", Namespace: "shop", UI: silentUI{}, Timeout: time.Minute}}
	d.Facts.Cluster = &plan.Cluster{}
	d.plan = &plan.Plan{Manifest: "---\n{apiVersion: v1, kind: Service, metadata: {name: shop-postgres}}\n"}
	for _, name := range []string{"tables", "seed"} {
		d.plan.Migrations = append(d.plan.Migrations, batchv1.Job{TypeMeta: metav1.TypeMeta{APIVersion: "batch/v1", Kind: "Job"}, ObjectMeta: metav1.ObjectMeta{Name: name}})
	}
	return d, c
}

func TestMigrationsRunOnceForEachRelease(t *testing.T) {
	d, c := withMigrations(t)
	require.NoError(t, d.migrate(t.Context(), nil))
	assert.Equal(t, "create shop-postgres, run tables, run seed", c.takeChanges())
	assert.Contains(t, string(c.service), `"meta.helm.sh/release-name":"shop"`)

	require.NoError(t, d.migrate(t.Context(), nil))
	assert.Empty(t, c.takeChanges())

	d.plan.Manifest += "# the next release\n"
	require.NoError(t, d.migrate(t.Context(), nil))
	assert.Equal(t, "delete seed, delete tables, run tables, run seed", c.takeChanges())

	d.SkipMigrations = true
	d.plan.Manifest += "# a rollback\n"
	require.NoError(t, d.migrate(t.Context(), nil))
	assert.Equal(t, "delete seed, delete tables", c.takeChanges())
}

func TestAFailedMigrationShowsItsLog(t *testing.T) {
	d, c := withMigrations(t)
	c.set("seed", batchv1.JobFailed)
	err := d.migrate(t.Context(), nil)
	assert.ErrorContains(t, err, "the migration seed has failed: it ended with exit code 3. The last lines of its container app:\n  | relation exists")
	assert.Equal(t, "create shop-postgres, run tables, run seed, delete shop-postgres", c.takeChanges())

	c.set("seed", batchv1.JobComplete)
	require.NoError(t, d.migrate(t.Context(), nil))
	assert.Equal(t, "delete seed, create shop-postgres, run seed", c.takeChanges())
}

func TestASlowMigrationIsStopped(t *testing.T) {
	d, c := withMigrations(t)
	d.Timeout = 2 * time.Second
	c.set("tables", "")
	err := d.migrate(t.Context(), nil)
	assert.ErrorContains(t, err, "the migration tables has not completed within 2s")
	assert.ErrorContains(t, err, "relation exists")
	assert.Equal(t, "create shop-postgres, run tables, delete tables, delete shop-postgres", c.takeChanges())
}

// interrupt starts a deployment, and cancels it as soon as the cluster has a Job.
func interrupt(t *testing.T, d *Deployment, c *jobCluster) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error)
	go func() { ended <- d.migrate(ctx, nil) }()
	var changes string
	require.Eventually(t, func() bool {
		changes += c.takeChanges()
		return strings.Contains(changes, "run tables")
	}, time.Minute, 10*time.Millisecond)
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled)
	require.Empty(t, c.takeChanges(), "the migration and its server go on")
}

func TestAnInterruptedMigrationIsAwaited(t *testing.T) {
	for more, want := range map[string]string{"": "run seed", "# another release\n": "delete tables, run tables, run seed"} {
		d, c := withMigrations(t)
		c.set("tables", "")
		interrupt(t, d, c)

		d.plan.Manifest += more
		ended := make(chan error)
		go func() { ended <- d.migrate(t.Context(), nil) }()
		time.Sleep(jobPollInterval)
		assert.Empty(t, c.takeChanges(), "nothing starts beside it")
		c.set("tables", batchv1.JobComplete)
		require.NoError(t, <-ended)
		assert.Equal(t, want, c.takeChanges())
	}
}

func TestOnlyWhatADeploymentHasLeftIsRemoved(t *testing.T) {
	d, c := withMigrations(t)
	c.jobs["tables"] = &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "tables"}}
	c.service = json.RawMessage(`{"apiVersion": "v1", "kind": "Service"}`)
	assert.False(t, d.hasLeftovers(t.Context()), "Argo CD has created these")

	d, c = withMigrations(t)
	c.set("tables", "")
	interrupt(t, d, c)
	require.True(t, d.hasLeftovers(t.Context()))
	require.NoError(t, d.removeLeftovers(t.Context()))
	assert.Equal(t, "delete tables, delete shop-postgres", c.takeChanges())
	assert.False(t, d.hasLeftovers(t.Context()))
}
