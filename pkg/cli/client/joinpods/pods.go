package joinpods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// rewatchAfter is the pause after a watch has ended. An informer would wait up to a minute after a laptop's sleep, and
// log each failure.
const rewatchAfter = time.Second

func (t *Target) selector() metav1.ListOptions {
	return metav1.ListOptions{LabelSelector: labels.Set{inject.LabelAppID: t.AppID}.String()}
}

// pods lists the pods of the app, including holders.
func (t *Target) pods(ctx context.Context) (*corev1.PodList, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	list, err := t.core().Pods(t.Namespace).List(ctx, t.selector())
	return list, t.failed(err, listPods)
}

// Follow implements join.Target. It also keeps a holder from reaching its deadline.
func (t *Target) Follow(ctx context.Context, update func([]join.Sidecar)) error {
	ctx, cancel := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	defer cancel()
	t.mu.Lock()
	held := t.held
	t.mu.Unlock()
	if held {
		renewing.Go(func() {
			for backoff.Sleep(ctx, renewEvery) {
				_ = t.renew(ctx) // the deadline allows many failures, and Prepare replaces a holder that has ended
			}
		})
	}
	for {
		err := t.watch(ctx, func(pods []corev1.Pod) error {
			if held && slices.ContainsFunc(pods, isDeployed) {
				return t.displaced()
			}
			update(t.sidecars(pods, held))
			return nil
		})
		if errors.Is(err, join.ErrPermanent) {
			return err
		}
		if !backoff.Sleep(ctx, rewatchAfter) {
			return nil
		}
	}
}

// displaced is the error of a held app that has been deployed. Its session may host actors and workflow workers, so
// it must not move to the new pods.
func (t *Target) displaced() error {
	return join.Permanent(fmt.Errorf("the app %s has been deployed in the namespace %s, and its pods take over; run the command again to join them", t.AppID, t.Namespace))
}

// watch calls changed with all pods of the app, until the watch ends.
func (t *Target) watch(ctx context.Context, changed func([]corev1.Pod) error) error {
	list, err := t.pods(ctx)
	if err != nil {
		return err
	}
	pods, options := list.Items, t.selector()
	if err := changed(pods); err != nil {
		return err
	}
	options.ResourceVersion = list.ResourceVersion
	events, err := t.core().Pods(t.Namespace).Watch(ctx, options)
	if err != nil {
		return t.failed(err, watchPods)
	}
	defer events.Stop()
	defer context.AfterFunc(ctx, events.Stop)()
	for event := range events.ResultChan() {
		pod, ok := event.Object.(*corev1.Pod)
		if !ok {
			break // an error, such as an expired version
		}
		pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return p.Name == pod.Name })
		if event.Type != watch.Deleted {
			pods = append(pods, *pod)
		}
		if err := changed(pods); err != nil {
			return err
		}
	}
	return nil
}

func (t *Target) sidecars(pods []corev1.Pod, held bool) []join.Sidecar {
	var all []join.Sidecar
	for i := range pods {
		if pod := &pods[i]; isHolder(*pod) == held && sidecarRuns(pod) {
			s := sidecarOf(pod)
			s.Refusal = t.refusal(pod)
			all = append(all, s)
		}
	}
	return all
}

func sidecarOf(pod *corev1.Pod) join.Sidecar {
	config, _ := inject.Read(pod.Annotations)
	return join.Sidecar{Name: pod.Name, ID: string(pod.UID), HTTPPort: portforward.SidecarPort, GRPCPort: int(config.GRPCPort), Terminating: pod.DeletionTimestamp != nil}
}

func isHolder(pod corev1.Pod) bool { return pod.Labels[joinapi.HolderLabel] != "" }

// isDeployed reports whether a pod has the app itself, and is meant to run.
func isDeployed(pod corev1.Pod) bool {
	return !isHolder(pod) && kubernetes.PodActive(&pod)
}

// sidecarState returns the state of the sidecar's container, which may be an init container.
func sidecarState(pod *corev1.Pod) corev1.ContainerState {
	for _, s := range slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses) {
		if s.Name == inject.ContainerName {
			return s.State
		}
	}
	return corev1.ContainerState{}
}

// sidecarRuns ignores the app's container: a developer may join because it crashes.
func sidecarRuns(pod *corev1.Pod) bool { return sidecarState(pod).Running != nil }
