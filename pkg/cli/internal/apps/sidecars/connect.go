package sidecars

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/internal/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/internal/system/panics"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/instances"
)

// AtOnce is how many sidecars are asked at the same time.
const AtOnce = 16

// Host names a sidecar.
type Host struct {
	AppID string `json:"appId"`
	// Name is the pod or, on one machine, the process id of the sidecar.
	Name string `json:"host"`
}

// Sidecar is one sidecar. It has a Pod in a cluster, and an Instance on this machine.
type Sidecar struct {
	Host
	Namespace string
	Pod       kubernetes.App
	Instance  instances.Instance

	finder Finder
}

// Connect returns a client that works until stop is called. It reaches a pod through the cluster's API server.
func (s Sidecar) Connect(ctx context.Context) (c sidecarapi.Client, stop func(), err error) {
	if s.finder.Cluster == nil {
		c, stop = sidecarapi.Of(s.Instance), func() {}
	} else {
		forward, err := portforward.Open(ctx, s.finder.Cluster.Config(), s.Pod.Namespace, s.Pod.Pod)
		if err != nil {
			return c, nil, err
		}
		c, stop = sidecarapi.Through(forward.To(portforward.SidecarPort)), forward.Close
	}
	c.Token = s.finder.Token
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

// Ask calls one sidecar. The error names it.
func Ask[T any](ctx context.Context, s Sidecar, call func(sidecarapi.Client) (T, error)) (response T, err error) {
	c, stop, err := s.Connect(ctx)
	if err == nil {
		defer stop()
		response, err = call(c)
	}
	if err != nil {
		err = fmt.Errorf("app %s (%s): %w", s.AppID, s.Name, err)
	}
	return response, err
}

// AskAll returns a response for each sidecar, and the errors of those that have failed.
func AskAll[T any](ctx context.Context, set Set, call func(sidecarapi.Client) (T, error)) ([]T, error) {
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
	return responses, errors.Join(errs...)
}
