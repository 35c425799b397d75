package joinpods

import (
	"context"
	"fmt"
	"net"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
)

// forwards keeps one port forward for each pod.
type forwards struct {
	through access

	lock  sync.Mutex
	byPod map[string]*portforward.Forward // by Sidecar.ID
}

// Dial implements join.Target.
func (f *forwards) Dial(ctx context.Context, sidecar join.Sidecar, port int) (net.Conn, error) {
	conn, err := f.get(sidecar).Dial(ctx, port)
	if apierrors.IsForbidden(err) { // the right can be withdrawn during a session
		return nil, join.Permanent(fmt.Errorf("%w; ask the namespace's admin", err))
	}
	return conn, err
}

func (f *forwards) get(sidecar join.Sidecar) *portforward.Forward {
	f.lock.Lock()
	defer f.lock.Unlock()
	if f.byPod == nil {
		f.byPod = make(map[string]*portforward.Forward)
	}
	if f.byPod[sidecar.ID] == nil {
		f.byPod[sidecar.ID] = portforward.New(f.through.client.Config(), f.through.namespace, sidecar.Name)
	}
	return f.byPod[sidecar.ID]
}

// Reset implements join.Target.
func (f *forwards) Reset(sidecar join.Sidecar) {
	f.lock.Lock()
	defer f.lock.Unlock()
	if forward := f.byPod[sidecar.ID]; forward != nil {
		forward.Close()
		delete(f.byPod, sidecar.ID)
	}
}

func (f *forwards) closeAll() {
	f.lock.Lock()
	defer f.lock.Unlock()
	for _, forward := range f.byPod {
		forward.Close()
	}
	clear(f.byPod)
}
