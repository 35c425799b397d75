package local

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/controlplane/sentry"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// virtualTimeSpan exceeds the distance between the real time and any virtual time of "dapr test". An event of a signed
// history must lie within the validity of its certificate, or else the sidecar changes the event's time.
const virtualTimeSpan = 101 * 365 * 24 * time.Hour

// authority starts the certificate authority when the first sidecar needs it.
type authority struct {
	ctx context.Context //nolint:containedctx // it ends with the service
	p   *service.Process
	dir string
	// description has the address of the last authority. Running sidecars renew their
	// certificates there.
	description localservice.Service
	// virtualTime is true under "dapr test".
	virtualTime bool

	mu      sync.Mutex
	user    *sentry.User
	running localservice.Authority
	ended   sync.WaitGroup
}

func (a *authority) start(w http.ResponseWriter, _ *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.launch(); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	respond(w, a.running)
}

// launch starts the authority unless it runs. It always reads the anchors, because a renewal changes them.
func (a *authority) launch() error {
	if a.user == nil {
		var err error
		if a.user, err = sentry.NewUser(a.p, filepath.Join(a.dir, "authority")); err != nil {
			return err
		}
		if a.virtualTime {
			a.user.SetValidity(virtualTimeSpan)
		}
	}
	anchors, err := a.user.Anchors(a.ctx)
	if err != nil {
		return err
	}
	if a.running.Address != "" {
		a.running.Anchors = anchors
		return nil
	}
	l, err := listenAgain(a.description.Authority)
	if err != nil {
		return err
	}
	a.description.Authority = l.Addr().String()
	if err := a.description.Write(a.dir); err != nil {
		_ = l.Close() // nobody knows the port
		return err
	}
	a.running = localservice.Authority{Address: l.Addr().String(), Anchors: anchors, TokenFile: a.user.TokenFile}
	a.p.Log.Info("certificate authority on " + a.running.Address)
	a.ended.Go(func() {
		if err := a.user.Serve(a.ctx, l); err != nil && a.ctx.Err() == nil {
			a.p.Log.Error("the certificate authority has ended", "error", err)
		}
	})
	return nil
}

// listenAgain listens on the address, or on a free port if that is empty or in use.
func listenAgain(address string) (net.Listener, error) {
	const host = "127.0.0.1"
	if _, text, err := net.SplitHostPort(address); err == nil {
		port, _ := strconv.Atoi(text) // the service has written it
		if l, err := freeport.Listen(host, port, ""); err == nil {
			return l, nil
		}
	}
	return freeport.Listen(host, 0, "")
}
