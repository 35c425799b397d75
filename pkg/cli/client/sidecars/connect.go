package sidecars

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// AtOnce is how many sidecars are asked at the same time.
const AtOnce = 16

// recheckTimeout limits the request for the state of a pod whose sidecar has failed.
const recheckTimeout = 5 * time.Second

// Host names a sidecar.
type Host struct {
	AppID string `json:"appId"`
	// Name is the pod, the given address or, on one machine, the process id of the sidecar.
	Name string `json:"host"`
}

// Sidecar is one sidecar. It has a Pod in a cluster, and an Instance on this machine. At a given address, the Instance
// has only what the sidecar tells.
type Sidecar struct {
	Host
	Namespace string
	Pod       kubernetes.App
	Instance  instances.Instance

	finder Finder
	// client is set for a sidecar at a given address.
	client sidecarapi.Client
}

// Connect returns a client that works until stop is called. It reaches a pod through the cluster's API server.
func (s Sidecar) Connect(ctx context.Context) (c sidecarapi.Client, stop func(), err error) {
	if s.finder.Addresses != nil {
		return s.client, func() {}, nil
	}
	if s.finder.Cluster == nil {
		c, stop = sidecarapi.Of(s.Instance), func() {}
	} else {
		forward, err := portforward.Open(ctx, s.finder.Cluster.Config(), s.Pod.Namespace, s.Pod.Pod)
		if err != nil {
			return c, nil, err
		}
		c, stop = sidecarapi.Through(forward.To(portforward.SidecarPort)), forward.Close
	}
	if c.Token, err = s.token(ctx, c); err != nil {
		stop()
		return c, nil, err
	}
	return c, stop, nil
}

// Set has the sidecars that were found at one moment.
type Set []Sidecar

// AppIDs returns the apps of the sidecars, sorted.
func (set Set) AppIDs() []string {
	var ids []string
	for _, s := range set {
		ids = append(ids, s.AppID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// maxNamed is the number of further apps that Explain names.
const maxNamed = 10

// Explain adds to a message about an empty result which apps on this machine lack a default, and the reason and the fix for
// the first. If all have the default, it returns the message, which may be "". The text ends with a full stop, unless the
// message has none, like that of an error.
func (set Set) Explain(message string, what instances.Default) string {
	var reasons, others []string
	var first Sidecar
	for _, s := range set {
		switch why := s.Instance.WhyNo(what); {
		case why == "" || s.AppID == first.AppID:
		case reasons == nil:
			reasons, first = []string{why}, s
		default:
			others = append(others, s.AppID)
		}
	}
	if reasons == nil {
		return message
	}
	others = slices.Compact(others) // replicas
	if more := len(others) - maxNamed; more > 0 {
		others = append(others[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	if len(others) > 0 {
		reasons = append(reasons, "Also affected: "+strings.Join(others, ", "))
	}
	message, sentence := strings.CutSuffix(message, ".")
	if message != "" {
		reasons = append([]string{message}, reasons...)
	}
	if sentence || message == "" {
		return strings.Join(reasons, ". ") + "."
	}
	return strings.Join(reasons, ". ")
}

// Connect returns a client of the first sidecar that is ready for calls, or else of the last one, whose responses
// then say what is wrong. The client works until stop is called.
func (set Set) Connect(ctx context.Context) (c sidecarapi.Client, stop func(), err error) {
	for i, s := range set {
		if c, stop, err = s.Connect(ctx); err != nil {
			continue
		}
		if i == len(set)-1 {
			break
		}
		if ready, _, _ := c.Outbound(ctx); ready {
			break
		}
		stop()
	}
	return c, stop, err
}

// ErrTerminating is wrapped by the error of a call to a pod that is terminating or gone.
var ErrTerminating = errors.New("the pod is terminating")

// terminating asks the cluster again, because the pod may have been deleted since it was found.
func (s Sidecar) terminating(ctx context.Context) bool {
	if s.finder.Cluster == nil || s.Pod.Ending() {
		return s.Pod.Ending()
	}
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	// The user may have the permission to list pods, but not to get them.
	pods, err := s.finder.Cluster.Clientset.CoreV1().Pods(s.Namespace).List(ctx, metav1.SingleObject(metav1.ObjectMeta{Name: s.Name}))
	stays := func(pod corev1.Pod) bool { return pod.Name == s.Name && pod.DeletionTimestamp == nil }
	return err == nil && !slices.ContainsFunc(pods.Items, stays)
}

// Ask calls one sidecar. The error names it, and may wrap ErrTerminating.
func Ask[T any](ctx context.Context, s Sidecar, call func(sidecarapi.Client) (T, error)) (response T, err error) {
	c, stop, err := s.Connect(ctx)
	if err == nil {
		defer stop()
		response, err = call(c)
	}
	if err != nil && s.terminating(ctx) {
		err = fmt.Errorf("%w: %w", ErrTerminating, err)
	}
	if err != nil {
		err = fmt.Errorf("app %s (%s): %w", s.AppID, s.Name, err)
	}
	return response, err
}

// AskAll returns a response for each sidecar, and the errors of those that have failed. A pod can outlive its sidecar
// while it terminates, so its failure counts only if no sidecar has responded.
func AskAll[T any](ctx context.Context, set Set, call func(sidecarapi.Client) (T, error)) ([]T, error) {
	responses, errs := AskEach(ctx, set, call)
	if slices.Contains(errs, nil) {
		errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, ErrTerminating) })
	}
	return responses, errors.Join(errs...)
}

// AskEach returns the results of Ask for each sidecar.
func AskEach[T any](ctx context.Context, set Set, call func(sidecarapi.Client) (T, error)) ([]T, []error) {
	responses, errs := make([]T, len(set)), make([]error, len(set))
	var group panics.Group
	group.SetLimit(AtOnce)
	for i, s := range set {
		group.Go(func() error {
			responses[i], errs[i] = Ask(ctx, s, call)
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	return responses, errs
}
