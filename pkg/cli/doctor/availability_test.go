package doctor

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
)

func unready(pod *corev1.Pod, age time.Duration) *corev1.Pod {
	pod.CreationTimestamp = metav1.NewTime(today.Add(-age))
	pod.Status.ContainerStatuses[0].Ready = false
	pod.Status.Conditions = nil
	return pod
}

func (w *world) addReplica() *corev1.Pod {
	pod := w.app().DeepCopy()
	pod.Name = "orders-5d4-y"
	w.objects["replica"] = pod
	return pod
}

// addDeployment adds the controller of the app's pod, which wants one replica.
func (w *world) addDeployment() {
	w.objects["orders"] = &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}, Spec: appsv1.DeploymentSpec{
		Template: corev1.PodTemplateSpec{ObjectMeta: w.app().ObjectMeta},
	}}
}

// TestWhatFailsTheGate has the states that last only a moment in a real cluster. test/kubernetes runs the advised commands.
func TestWhatFailsTheGate(t *testing.T) {
	const down, starting = "error apps: the app shop/orders has no ready replica", `info apps: .*is starting.*\[the app shop/orders]`
	// An app need not declare the port that its sidecar calls.
	declareOtherPort := func(pod *corev1.Pod) {
		pod.Annotations["dapr.io/app-port"] = "3000"
		pod.Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 9100}}
	}
	replaceSentry := func(w *world, age time.Duration) {
		w.deployment("dapr-sentry").Spec.Replicas = new(int32(3))
		unready(w.servicePod("dapr-sentry-2"), age)
	}
	for name, tt := range map[string]struct {
		change func(*world)
		want   []string
	}{
		"the only sidecar is not ready": {func(w *world) { unready(w.app(), time.Hour) }, []string{down, "warning pods: .*its app cannot use Dapr"}},
		"one of two is not ready":       {func(w *world) { unready(w.addReplica(), time.Hour) }, []string{"warning pods: .*1 other replica serves"}},
		"the node is lost": {func(w *world) {
			w.app().Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
		}, []string{down}},
		"an evicted pod has no successor": {func(w *world) {
			w.addDeployment()
			w.app().Status.Phase = corev1.PodFailed
		}, []string{down}},
		"the app wakes up": {func(w *world) { unready(w.app(), time.Second) }, []string{starting, "info pods"}},
		"a new pod keeps exiting": {func(w *world) {
			unready(w.app(), time.Second).Status.ContainerStatuses[0].RestartCount = 2
		}, []string{down, "info pods"}},
		"a startup probe allows more time": {func(w *world) {
			w.app().Status.ContainerStatuses = append(w.app().Status.ContainerStatuses, corev1.ContainerStatus{
				Name: "app", Started: new(false), State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
			})
		}, []string{starting}},
		"a rolling update": {func(w *world) { declareOtherPort(unready(w.addReplica(), time.Second)) }, []string{"info pods: .*1 other replica serves"}},
		"the pod is recreated": {func(w *world) {
			w.addDeployment()
			w.app().DeletionTimestamp = new(metav1.NewTime(today))
		}, []string{starting}},
		"the app is removed": {func(w *world) { unready(w.app(), time.Hour).DeletionTimestamp = new(metav1.NewTime(today)) }, nil},
		"a Job waits for its turn": {func(w *world) {
			w.app().OwnerReferences[0].Kind = "Job"
			w.app().Status = corev1.PodStatus{Phase: corev1.PodPending}
		}, nil},
		"a Job has finished": {func(w *world) {
			declareOtherPort(unready(w.app(), time.Hour))
			w.app().Annotations["dapr.io/config"] = "deleted"
			w.app().Status.Phase = corev1.PodSucceeded
		}, nil},
		"a service is rolled out":        {func(w *world) { replaceSentry(w, time.Second) }, []string{"warning control-plane: .*2 other replicas serve"}},
		"the rollout of a service hangs": {func(w *world) { replaceSentry(w, time.Hour) }, []string{"error control-plane: .*2 other replicas serve"}},
		"two schedulers use PostgreSQL": {func(w *world) {
			w.removeAll("pod " + kubernetes.Scheduler + "-2")
			w.removeAll("pod " + backupService)
			for _, n := range []string{"-0", "-1"} {
				w.servicePod(kubernetes.Scheduler + n).Spec.Containers[0].Args = []string{installer.JobStoreConnectionFlag + "=file"}
			}
		}, nil},
		"the user may list the Deployment that has no pod": {func(w *world) {
			w.forbidden = []string{"replicasets", "daemonsets", "cronjobs"}
			w.addDeployment()
			w.app().Status.Phase = corev1.PodFailed
		}, []string{down, "info apps: not checked"}},
		"the user may not list all workloads": {func(w *world) { w.forbidden = []string{"cronjobs"} }, []string{`info apps: not checked.*\[apps without pods]`}},
	} {
		t.Run(name, func(t *testing.T) {
			w := inProduction(t)
			tt.change(w)
			var found []string
			for _, f := range w.examine() {
				if f.Level != OK {
					found = append(found, fmt.Sprintf("%s %s: %s; %s [%s]", f.Level, f.Check, f.Found, f.Why, f.NotChecked))
				}
			}
			require.Len(t, found, len(tt.want))
			for i, pattern := range tt.want {
				require.Regexp(t, "^"+pattern, found[i])
			}
		})
	}
}

func TestTheVerdictWaitsForAStartingApp(t *testing.T) {
	for becomesReady, want := range map[bool]Level{true: OK, false: Error} {
		w := sound(t)
		unready(w.app(), 0)
		s := w.snapshot()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s.Now = func() time.Time { return today.Add(time.Since(began)) }
			s.OnWait = func(apps string) {
				require.Equal(t, "shop/orders", apps)
				w.app().Status.ContainerStatuses[0].Ready = becomesReady
				_, err := s.Client.Clientset.CoreV1().Pods("shop").Update(t.Context(), w.app(), metav1.UpdateOptions{})
				require.NoError(t, err)
			}
			settled, err := s.awaitStarts(t.Context(), s)
			require.NoError(t, err)
			found, err := checkApps(t.Context(), settled)
			require.NoError(t, err)
			require.Equal(t, want, found[0].Level)
			require.Equal(t, becomesReady, time.Since(began) == startPoll)
		})
	}
}

func TestSidecarsOfAnOlderSourceBuild(t *testing.T) {
	const current = "edge-0123456789ab"
	for tag, findings := range map[string]int{current: 0, "edge-ba9876543210": 1, "edge": 1} {
		s := &snapshot{namespace: system, pods: []corev1.Pod{*servicePod(injector, current), *appPod(tag)}}
		found := s.oldSidecars("edge")
		require.Equal(t, Summary{Infos: findings}, Summarize(found), tag)
	}
}
