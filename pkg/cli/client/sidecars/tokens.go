package sidecars

import (
	"context"
	"fmt"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// PodTokens caches the API tokens of pods. Its zero value is ready for use, and goroutines may share it.
type PodTokens struct{ reads sync.Map }

func (p *PodTokens) read(ctx context.Context, s Sidecar) (string, error) {
	type source struct {
		namespace string
		variable  kubernetes.ContainerVariable
	}
	key := source{s.Namespace, s.Pod.APIToken()}
	read, _ := p.reads.LoadOrStore(key, sync.OnceValues(func() (string, error) {
		return s.Pod.APIToken().Read(ctx, s.finder.Cluster.Clientset.CoreV1().Secrets(s.Namespace))
	}))
	token, err := read.(func() (string, error))()
	if err != nil && !apierrors.IsForbidden(err) { // A dashboard runs for hours, and must try again.
		p.reads.Delete(key)
	}
	return token, err
}

// token returns the API token for c, which is a client of the sidecar.
func (s Sidecar) token(ctx context.Context, c sidecarapi.Client) (string, error) {
	given := s.finder.Token
	if s.finder.Cluster == nil || s.finder.PodTokens == nil {
		return given, nil
	}
	own, err := s.finder.PodTokens.read(ctx, s)
	switch {
	case err != nil && given == "":
		return "", fmt.Errorf("set DAPR_API_TOKEN, because the sidecar's API token cannot be read: %w", err)
	case own == "":
		return given, nil
	case given == "", given == own:
		return own, nil
	}
	// Either the user's token belongs to another app, or the Secret has changed since the sidecar started.
	c.Token = own
	if _, err := c.Metadata(ctx); err == nil {
		return own, nil
	}
	return given, nil
}
