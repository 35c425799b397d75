package doctor

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func exited(code int32, ago, ran time.Duration) corev1.ContainerState {
	end := today.Add(-ago)
	return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
		ExitCode: code, StartedAt: metav1.NewTime(end.Add(-ran)), FinishedAt: metav1.NewTime(end),
	}}
}

// down is a container that has just exited after a second.
func down(name string, code, restarts int32) corev1.ContainerStatus {
	return corev1.ContainerStatus{Name: name, RestartCount: restarts, State: exited(code, 0, time.Second)}
}

// restarted is a container that runs again, and is not ready.
func restarted(name string, restarts int32, ago time.Duration) corev1.ContainerStatus {
	return corev1.ContainerStatus{
		Name: name, RestartCount: restarts, LastTerminationState: exited(1, ago, time.Second),
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.NewTime(today.Add(-ago))}},
	}
}

func ready(status corev1.ContainerStatus) corev1.ContainerStatus {
	status.Ready = true
	return status
}

// newReplica adds a pod beside the ready one. Its native sidecar has exited once, and waits for the app's port.
func (w *world) newReplica(app corev1.ContainerStatus) *corev1.Pod {
	pod := w.addReplica()
	pod.CreationTimestamp = metav1.NewTime(today.Add(-5 * time.Minute))
	pod.Annotations["dapr.io/app-port"] = "3000"
	pod.Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 3000}}
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{restarted("daprd", 1, 4*time.Minute)}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{app}
	return pod
}

func TestACrashingReplicaBesideAReadyOne(t *testing.T) {
	const (
		appLog      = "kubectl logs orders-5d4-y -n shop -c app"
		waits       = "^warning pods: the sidecar of the pod shop/orders-5d4-y waits for the container app, which has exited; 1 other replica serves; .*" + appLog
		loop        = "^error workloads: the container app of the pod shop/orders-5d4-y crashes after each start.*1 other replica serves; .*" + appLog
		restarting  = "^info workloads: the container app of the pod shop/orders-5d4-y has just exited with code 1.*" + appLog
		sidecarsOwn = "^warning pods: the sidecar .* is not ready: pod orders-5d4-y: it is running but not ready.*; .*dapr logs -k"
	)
	backoff := restarted("app", 3, time.Second)
	backoff.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
	for name, tt := range map[string]struct {
		app    corev1.ContainerStatus
		change func(*corev1.Pod)
		want   []string
	}{
		"in its backoff":             {app: backoff, want: []string{waits + " --previous$", loop + " --previous$"}},
		"before its backoff":         {app: down("app", 1, 1), want: []string{waits + "$", loop + "$"}},
		"its main function returns":  {app: down("app", 0, 2), want: []string{waits, loop}},
		"after its first exit":       {app: down("app", 1, 0), want: []string{waits, restarting + "$"}},
		"between two exits":          {app: ready(restarted("app", 2, time.Second)), want: []string{waits + " --previous$", restarting + " --previous$"}},
		"long after its last exit":   {app: ready(restarted("app", 2, 3*time.Minute)), want: []string{sidecarsOwn}},
		"an exit after a day's work": {app: corev1.ContainerStatus{Name: "app", RestartCount: 5, State: exited(1, 0, 24*time.Hour)}, want: []string{waits, restarting}},
		"it declares another port": {app: backoff, want: []string{waits, loop}, change: func(pod *corev1.Pod) {
			pod.Spec.Containers[0].Ports[0].ContainerPort = 9100
		}},
		"the sidecar needs no app": {app: backoff, want: []string{sidecarsOwn, loop}, change: func(pod *corev1.Pod) {
			delete(pod.Annotations, "dapr.io/app-port")
		}},
		"the sidecar crashes too": {
			app: backoff, change: func(pod *corev1.Pod) { pod.Status.InitContainerStatuses[0] = down("daprd", 1, 2) },
			want: []string{"^warning pods: .*it ended with exit code 1 and crashed again after 2 restarts", "^error workloads: the container daprd", loop},
		},
		"an init container crashes": {want: []string{waits, loop}, change: func(pod *corev1.Pod) {
			delete(pod.Annotations, "dapr.io/app-port")
			blocked := corev1.ContainerStatus{Name: "daprd", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "PodInitializing"}}}
			pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses = []corev1.ContainerStatus{down("app", 1, 2), blocked}, nil
		}},
		"an init container has succeeded at last": {app: corev1.ContainerStatus{Name: "app", Ready: true}, change: func(pod *corev1.Pod) {
			pod.Status.InitContainerStatuses = []corev1.ContainerStatus{down("migrate", 0, 2), ready(restarted("daprd", 2, time.Second))}
		}},
		"a ready worker keeps exiting": {app: ready(restarted("app", 2, time.Second)), want: []string{restarting}, change: func(pod *corev1.Pod) {
			pod.Status.InitContainerStatuses[0].Ready = true
		}},
		"it is ready after one restart": {app: ready(restarted("app", 1, time.Second)), change: func(pod *corev1.Pod) {
			pod.Status.InitContainerStatuses[0].Ready = true
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := sound(t)
			w.savedAt(today)
			pod := w.newReplica(tt.app)
			if tt.change != nil {
				tt.change(pod)
			}
			var found []string
			for _, f := range w.examine() {
				if f.Level != OK {
					found = append(found, fmt.Sprintf("%s %s: %s; %s; %s", f.Level, f.Check, f.Found, f.Why, f.Fix))
				}
			}
			require.Len(t, found, len(tt.want))
			for i, pattern := range tt.want {
				require.Regexp(t, pattern, found[i])
			}
		})
	}
}

func TestTheVerdictWaitsForARestartedReplica(t *testing.T) {
	for name, tt := range map[string]struct {
		next  corev1.ContainerStatus
		want  Level
		waits time.Duration
	}{
		"it exits again": {down("app", 1, 1), Error, startPoll},
		"it is ready":    {ready(restarted("app", 1, 0)), OK, startPoll},
		"it stays up":    {restarted("app", 1, 0), OK, startTime},
	} {
		w := sound(t)
		pod := w.newReplica(restarted("app", 1, 0))
		pod.Status.InitContainerStatuses[0].Ready = true
		s := w.snapshot()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s.Now = func() time.Time { return today.Add(time.Since(began)) }
			s.OnWait = func(apps string) {
				require.Equal(t, "shop/orders", apps)
				pod.Status.ContainerStatuses[0] = tt.next
				_, err := s.Client.Clientset.CoreV1().Pods("shop").Update(t.Context(), pod, metav1.UpdateOptions{})
				require.NoError(t, err)
			}
			settled, err := s.awaitStarts(t.Context(), s)
			require.NoError(t, err)
			found, err := checkWorkloads(t.Context(), settled)
			require.NoError(t, err)
			require.Equal(t, tt.want, found[0].Level, name)
			require.Equal(t, tt.waits, time.Since(began), name)
		})
	}
}
