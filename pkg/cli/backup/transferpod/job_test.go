package transferpod_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	k8stesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

const listening = `containerStatuses: [{name: daprd, ready: true}]`

// runJobs gives each new Job a pod with the status, or none if the status is "". It returns that pod's address.
func (c *cluster) runJobs(t *testing.T, hasInjector bool, status string) *corev1.Pod {
	t.Helper()
	pod := new(corev1.Pod)
	c.PrependReactor("create", "jobs", func(a k8stesting.Action) (bool, runtime.Object, error) {
		job := a.(k8stesting.CreateAction).GetObject().(*batchv1.Job)
		job.Name, job.Namespace, job.Spec.Selector = "job", "team", &metav1.LabelSelector{MatchLabels: job.Labels}
		*pod = corev1.Pod{ObjectMeta: job.Spec.Template.ObjectMeta, Spec: job.Spec.Template.Spec}
		pod.Name, pod.Namespace = "job-1", "team"
		if hasInjector {
			injected, err := inject.Pod(pod, inject.Defaults("dapr:2", "dapr-system"))
			require.NoError(t, err)
			require.Empty(t, injected.Warnings)
			*pod = *injected.Pod
		}
		if status != "" {
			require.NoError(t, yaml.UnmarshalStrict([]byte(status), &pod.Status))
			require.NoError(t, c.Tracker().Add(pod))
		}
		return true, job, c.Tracker().Add(job)
	})
	return pod
}

func (c *cluster) jobs(t *testing.T) []batchv1.Job {
	t.Helper()
	list, err := c.BatchV1().Jobs("team").List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	return list.Items
}

func names(containers []corev1.Container) (all []string) {
	for _, c := range containers {
		all = append(all, c.Name)
	}
	return all
}

func TestThePodRunsNothingOfTheApp(t *testing.T) {
	c := newCluster(t, shop, `{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {tier: web}}}`,
		`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db}, spec: {ingress: [{from: [{podSelector: {matchLabels: {app: shop}}}]}]}}`)
	pod, site := c.runJobs(t, true, listening), c.site(t)
	client, err := site.Start(t.Context())
	require.NoError(t, err)
	writers, err := site.Writers(t.Context(), nil)
	require.NoError(t, err)
	require.Empty(t, writers)
	require.NoError(t, site.Close(t.Context()))
	require.Empty(t, c.jobs(t))

	require.Equal(t, map[string]string{"azure.workload.identity/use": "true", "dapr.io/sidecar-injected": "true", "dapr.io/state-transfer": "shop"}, pod.Labels)
	require.Len(t, c.warnings, 1)
	require.Contains(t, c.warnings[0], "NetworkPolicy db")
	require.Equal(t, "false", pod.Annotations["dapr.io/enabled"], "the webhook needs the annotation, and an older injector must add no sidecar")
	require.False(t, pod.Spec.HostNetwork)
	require.Equal(t, "shop", pod.Spec.ServiceAccountName)
	require.Equal(t, []string{"proxy"}, names(pod.Spec.InitContainers))
	require.Equal(t, []string{"daprd", "driver"}, names(pod.Spec.Containers))

	sidecar := pod.Spec.Containers[0]
	require.Regexp(t, `--app-id shop .*--config orders .*--state-transfer .*--dapr-listen-addresses=127.0.0.1$`, strings.Join(sidecar.Args, " "))
	require.NotContains(t, sidecar.Args, "--unix-domain-socket")
	require.Subset(t, sidecar.Env, []corev1.EnvVar{{Name: "REGION", Value: "north"}, {Name: "DAPR_API_TOKEN", Value: client.Token}})
	var mounts []string
	for _, m := range sidecar.VolumeMounts {
		mounts = append(mounts, m.Name)
	}
	require.Equal(t, []string{"dapr-identity-token", "dapr-components-unix-domain-socket", "data", "scratch", "vault"}, mounts)
	require.Len(t, pod.Spec.Volumes, len(mounts))
}

func TestASidecarInTheWorkloadNeedsNoInjector(t *testing.T) {
	c := newCluster(t, strings.Replace(shop, "{name: proxy,", "{name: daprd, image: own, args: [/daprd],", 1))
	pod, site := c.runJobs(t, false, listening), c.site(t)
	_, err := site.Start(t.Context())
	require.NoError(t, err)
	require.NoError(t, site.Close(t.Context()))
	require.Empty(t, pod.Spec.InitContainers)
	require.Equal(t, "own", pod.Spec.Containers[0].Image)
	require.Nil(t, pod.Spec.Containers[0].RestartPolicy)
	require.Equal(t, []string{"/daprd", "--state-transfer"}, pod.Spec.Containers[0].Args[:2])
}

func TestTheDeadlineStaysAMinuteAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, shop)
		pod, site := c.runJobs(t, true, listening), c.site(t)
		_, err := site.Start(t.Context())
		require.NoError(t, err)
		defer site.Close(t.Context())
		time.Sleep(95 * time.Second)
		require.EqualValues(t, 150, *c.jobs(t)[0].Spec.ActiveDeadlineSeconds)
		require.NoError(t, c.CoreV1().Pods("team").Delete(t.Context(), pod.Name, metav1.DeleteOptions{}))
		require.ErrorContains(t, site.Close(t.Context()), "was deleted")
	})
}

func TestWhyThePodDoesNotStart(t *testing.T) {
	const state = `containerStatuses: [{name: daprd, image: "dapr:1", state: {%s}}]`
	crashed := fmt.Sprintf(state, "terminated: {exitCode: 2}")
	for name, tt := range map[string]struct {
		status, event, log, want string
		oldInjector              bool
	}{
		"an old injector": {oldInjector: true, status: "phase: Pending", want: `too old, run "dapr upgrade -k"`},
		"an old image":    {status: crashed, log: "daprd: unknown flag --state-transfer", want: "image dapr:1 is too old"},
		"a crash":         {status: crashed, log: "wrong password", want: "exit code 2\n  | wrong password"},
		"no image":        {status: fmt.Sprintf(state, "waiting: {reason: ErrImageNeverPull}"), want: "cannot start: pod job-1: the image dapr:1 is not on the node"},
		"an eviction":     {status: "{phase: Failed, reason: Evicted, message: low on memory}", want: "low on memory"},
		"no node":         {status: `conditions: [{type: PodScheduled, status: "False", message: no claim}]`, want: "within 5m0s: pod job-1: no node can run it: no claim"},
		"a policy":        {event: "needs a label", want: "refuses the pod of the transfer sidecar: needs a label"},
		"a quota":         {event: "exceeded quota", want: "within 5m0s: job: the cluster refuses its pods: exceeded quota"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, shop, fmt.Sprintf(`{apiVersion: v1, kind: Event, metadata: {name: e}, reason: FailedCreate, message: %q, lastTimestamp: %q}`,
					tt.event, time.Now().Format(time.RFC3339)))
				c.PrependReactor("get", "pods", func(a k8stesting.Action) (bool, runtime.Object, error) {
					return a.GetSubresource() == "log", &runtime.Unknown{Raw: []byte(tt.log)}, nil
				})
				c.runJobs(t, !tt.oldInjector, tt.status)
				site := c.site(t)
				_, err := site.Start(t.Context())
				require.NoError(t, site.Close(t.Context()))
				require.ErrorContains(t, err, tt.want)
				require.Empty(t, c.jobs(t))
			})
		})
	}
}

func TestThePodJoinsTheAppThatHasItsClaim(t *testing.T) {
	const running = `{apiVersion: v1, kind: Pod, metadata: {name: p}, status: {phase: Running}, spec: {nodeName: west,
  containers: [{name: daprd, args: [--app-id, shop]}], volumes: [{name: v, persistentVolumeClaim: {claimName: %s}}]}}`
	for claim, node := range map[string]string{"data": "west", "uploads": ""} {
		c := newCluster(t, shop, fmt.Sprintf(running, claim))
		pod, site := c.runJobs(t, true, listening), c.site(t)
		_, err := site.Start(t.Context())
		require.NoError(t, err)
		require.NoError(t, site.Close(t.Context()))
		require.Equal(t, node, pod.Spec.NodeName)
	}
}
