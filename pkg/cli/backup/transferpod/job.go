package transferpod

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	typedbatchv1 "k8s.io/client-go/kubernetes/typed/batch/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/installer/trial"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// lease is how far ahead the Job's deadline is kept, and so how long the pod outlives a killed CLI.
	lease      = 1 * time.Minute
	renewEvery = 10 * time.Second
)

func (s *Site) jobs() typedbatchv1.JobInterface {
	return s.cluster.Clientset.BatchV1().Jobs(s.Namespace)
}

// Start implements appstate.Site. Each call creates a Job with a new name, so that of a killed command is no obstacle.
func (s *Site) Start(ctx context.Context) (sidecarapi.Client, error) {
	token := rand.Text()
	if err := s.createJob(ctx, token); err != nil {
		return sidecarapi.Client{}, err
	}
	s.cleanups = append(s.cleanups, s.keepLease(ctx))
	pod, err := s.awaitPod(ctx)
	if err != nil {
		return sidecarapi.Client{}, err
	}
	s.running = true
	forward := portforward.New(s.cluster.Config(), s.Namespace, pod.Name)
	client := sidecarapi.Through(forward.To(portforward.SidecarPort))
	client.Token = token
	s.cleanups = append(s.cleanups, forward.Close)
	return client, nil
}

// createJob ignores an interruption, so that Close knows the Job.
func (s *Site) createJob(ctx context.Context, token string) error {
	ctx, cancel := requestContext(context.WithoutCancel(ctx))
	defer cancel()
	services, err := s.cluster.Clientset.CoreV1().Services(s.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list the Services: %w", err)
	}
	pod := podOf(s.workload, services.Items, token)
	if err := s.followClaims(ctx, pod); err != nil {
		return err
	}
	s.warnOfNetworkPolicies(ctx, pod)
	job, err := s.jobs().Create(ctx, trial.JobOf(pod, lease), metav1.CreateOptions{FieldManager: kubernetes.FieldManager})
	if err != nil {
		return fmt.Errorf("create the Job of the transfer sidecar: %w", err)
	}
	s.job = job
	return nil
}

// requestContext limits a request about the Job, and drops the server's warnings, which would concern the placeholder.
func requestContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(kubernetes.WithWarnings(ctx, func(string) {}), requestTimeout)
}

// keepLease moves the Job's deadline until stop is called. The deadline counts from the Job's start, so the clocks of
// this machine and the cluster need not agree.
func (s *Site) keepLease(ctx context.Context) (stop func()) {
	began := time.Now()
	renew := func(ctx context.Context) {
		ctx, cancel := requestContext(ctx)
		defer cancel()
		patch := fmt.Appendf(nil, `{"spec":{"activeDeadlineSeconds":%d}}`, (time.Since(began)+lease)/time.Second)
		_, err := s.jobs().Patch(ctx, s.job.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: kubernetes.FieldManager})
		if err != nil && !errors.Is(err, context.Canceled) {
			s.Warn("The deadline of the Job %s could not be extended: %v", s.job.Name, err)
		}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var group panics.Group
	group.Go(func() error {
		wait.UntilWithContext(ctx, renew, renewEvery)
		return nil
	})
	return func() {
		cancel()
		_ = group.Wait() // it does not fail
	}
}

// Close implements appstate.Site.
func (s *Site) Close(ctx context.Context) error {
	if s.job == nil {
		return nil
	}
	for _, cleanup := range s.cleanups {
		cleanup()
	}
	ctx, cancel := requestContext(context.WithoutCancel(ctx))
	defer cancel()
	var ended error
	if pod, err := s.pod(ctx); s.running && err == nil {
		ended = s.whyEnded(ctx, pod)
	}
	err := s.jobs().Delete(ctx, s.job.Name, metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationBackground)})
	if err != nil && !apierrors.IsNotFound(err) {
		s.Warn("The Job %s/%s stays until Kubernetes removes it: %v", s.Namespace, s.job.Name, err)
	}
	s.job = nil
	return ended
}
