package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
)

// schedulerAdminPort serves schedulerapi.Admin, and only the pod itself can reach it.
const schedulerAdminPort = 50007

// Scheduler connects to the service schedulerapi.Admin of the scheduler in a namespace, until stop is called or
// ctx ends. Any member will do, because it passes calls on to the leader.
func (c *Client) Scheduler(ctx context.Context, namespace string) (conn *grpc.ClientConn, stop func(), err error) {
	pods, err := c.schedulerPods(ctx, namespace)
	if err != nil {
		return nil, nil, err
	}
	ready := slices.IndexFunc(pods, func(pod corev1.Pod) bool {
		healthy, _ := podStatus(&pod)
		return healthy && pod.DeletionTimestamp == nil
	})
	if ready < 0 {
		return nil, nil, fmt.Errorf(`no pod of the scheduler in the namespace %s is ready; see "dapr status -k"`, namespace)
	}
	conn, stop, err = c.dialScheduler(ctx, &pods[ready])
	if apierrors.IsForbidden(err) {
		why := c.RequirePermissions(ctx, []Permission{{Verb: "create", Resource: "pods/portforward", Namespace: namespace}})
		if missing := (*MissingPermissionsError)(nil); errors.As(why, &missing) {
			err = why
		}
	}
	return conn, stop, err
}

// schedulerPods returns at least one pod, or an error.
func (c *Client) schedulerPods(ctx context.Context, namespace string) ([]corev1.Pod, error) {
	var pods *corev1.PodList
	err := c.request(ctx, "list the pods of the scheduler", func(ctx context.Context) (err error) {
		pods, err = c.Clientset.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=dapr-scheduler-server"})
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(pods.Items) == 0 {
		return nil, fmt.Errorf(`the namespace %s has no scheduler: give another with --scheduler-namespace, or add one with "dapr upgrade -k"`, namespace)
	}
	return pods.Items, nil
}

func (c *Client) dialScheduler(ctx context.Context, pod *corev1.Pod) (conn *grpc.ClientConn, stop func(), err error) {
	forward, err := portforward.Open(ctx, c.Config(), pod.Namespace, pod.Name)
	if err != nil {
		return nil, nil, err
	}
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return forward.Dial(ctx, schedulerAdminPort) }
	// The API server's connection is what authenticates and encrypts.
	conn, err = grpc.NewClient("passthrough:///localhost", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial))
	if err != nil {
		forward.Close()
		return nil, nil, err
	}
	return conn, func() {
		conn.Close()
		forward.Close()
	}, nil
}
