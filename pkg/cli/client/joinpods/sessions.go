package joinpods

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// askTimeout is the time in which a sidecar must list or end its sessions.
const askTimeout = 10 * time.Second

// Sessions returns the open sessions of each pod, and the errors of those that could not be asked. It sends no
// request for a pod that cannot be joined. token replaces the API token in the pods' Secrets, unless it is "".
func Sessions(ctx context.Context, client *kubernetes.Client, pods []kubernetes.App, token string) ([][]joinapi.Info, error) {
	return askAll(ctx, client, pods, token, func(ctx context.Context, p *asked) ([]joinapi.Info, error) {
		return p.sessions(ctx, sidecarOf(p.pod), p.token)
	})
}

// End ends a session on the pods that have it, and reports for each pod whether it had. It deletes a holder that
// has no other session. by says who ends it.
func End(ctx context.Context, client *kubernetes.Client, pods []kubernetes.App, token, name, by string) ([]bool, error) {
	return askAll(ctx, client, pods, token, func(ctx context.Context, p *asked) (bool, error) {
		sidecar := sidecarOf(p.pod)
		conn, err := p.Dial(ctx, sidecar, portforward.SidecarPort)
		if err == nil {
			err = joinapi.End(ctx, conn, p.token, name, by)
		}
		if joinapi.CodeOf(err) == joinapi.CodeNotFound {
			return false, nil
		}
		job := metav1.GetControllerOf(p.pod)
		if err != nil || !isHolder(*p.pod) || job == nil {
			return err == nil, err
		}
		// A holder that does not respond is being deleted by the session's own command.
		if used, _ := p.hasSessions(ctx, sidecar); used {
			return true, nil
		}
		return true, p.deleteHolder(ctx, job.Name, job.UID)
	})
}

// asked is a pod with all that is needed to ask its sidecar.
type asked struct {
	forwards
	access
	pod   *corev1.Pod
	token string
}

func askAll[T any](ctx context.Context, client *kubernetes.Client, pods []kubernetes.App, token string, ask func(context.Context, *asked) (T, error)) ([]T, error) {
	responses, errs := make([]T, len(pods)), make([]error, len(pods))
	var group errgroup.Group
	group.SetLimit(sidecars.AtOnce)
	for i, app := range pods {
		if !app.Joinable() {
			continue
		}
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, askTimeout)
			defer cancel()
			a := access{client, app.Namespace}
			p := &asked{forwards: forwards{through: a}, access: a}
			defer p.closeAll()
			var err error
			if p.pod, err = a.core().Pods(app.Namespace).Get(ctx, app.Pod, metav1.GetOptions{}); err != nil {
				err = a.failed(err, getPods)
			} else if p.token, err = a.apiToken(ctx, p.pod, token); err == nil {
				responses[i], err = ask(ctx, p)
			}
			// An older sidecar has no sessions, and one that stops has lost them.
			if err != nil && joinapi.CodeOf(err) != joinapi.CodeNoRoute && !app.Ending() {
				errs[i] = fmt.Errorf("app %s (%s): %w", app.ID, app.Pod, err)
			}
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	return responses, errors.Join(errs...)
}

func (f *forwards) sessions(ctx context.Context, sidecar join.Sidecar, token string) ([]joinapi.Info, error) {
	conn, err := f.Dial(ctx, sidecar, portforward.SidecarPort)
	if err != nil {
		return nil, err
	}
	return joinapi.List(ctx, conn, token)
}
