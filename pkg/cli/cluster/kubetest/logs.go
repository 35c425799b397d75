package kubetest

import (
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// LogStart is when the first line of each log of AddCrashedPod was printed. The others follow once a second.
var LogStart = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// AddCrashedPod adds the pod ID-1, whose sidecar runs, and whose app waits for its restart. Each log has whole lines.
func (s *Server) AddCrashedPod(namespace, id, appLog, sidecarLog string) {
	pod := &corev1.Pod{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: namespace, Name: id + "-1",
			Labels: map[string]string{inject.LabelAppID: id}, Annotations: map[string]string{"dapr.io/enabled": "true"},
		},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}, {Name: inject.ContainerName, Args: []string{"--app-id", id}}}},
		Status: corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{
			{
				Name: "app", ContainerID: id + "-app", RestartCount: 3,
				State:                corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
				LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ContainerID: id + "-app", ExitCode: 1}},
			},
			{Name: inject.ContainerName, ContainerID: id + "-sidecar", Ready: true, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}},
		}},
	}
	object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(pod)
	s.check(err)
	at := "/api/v1/namespaces/" + namespace + "/pods/" + pod.Name
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects[at] = &unstructured.Unstructured{Object: object}
	s.logs[containerRun{at, "app", true}] = appLog
	s.logs[containerRun{at, inject.ContainerName, false}] = sidecarLog
}

type containerRun struct {
	podPath, container string
	isPrevious         bool
}

// serveLog serves the log of a container from AddCrashedPod, and otherwise Server.Log.
func (s *Server) serveLog(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	log, exists := s.logs[containerRun{path.Dir(r.URL.Path), r.FormValue("container"), r.FormValue("previous") == "true"}]
	s.mu.Unlock()
	at := LogStart
	for line := range strings.Lines(log) {
		if r.FormValue("timestamps") == "true" {
			fmt.Fprint(w, at.Format(time.RFC3339Nano), " ")
		}
		fmt.Fprint(w, line)
		at = at.Add(time.Second)
	}
	if !exists {
		fmt.Fprint(w, s.Log)
	}
	if !exists || r.FormValue("follow") == "true" {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
}
