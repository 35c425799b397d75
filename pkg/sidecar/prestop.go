package sidecar

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// The kubelet sends a native sidecar SIGTERM only after the app has exited. But it runs all preStop hooks of a pod
// as soon as that terminates, so the injector adds one that runs "daprd --pre-stop". That process tells the sidecar
// through a socket, which only the pod's network reaches. Like the shutdown API, the socket demands the API token.

const (
	tokenHeader = "Dapr-Api-Token"
	// preStopTimeout limits how long the hook waits. A sidecar that is still starting reads the request later.
	preStopTimeout = 2 * time.Second
)

// inPod reports whether the sidecar ends with a pod, while other replicas take over.
func (o *Options) inPod() bool { return o.Mode == ModeKubernetes || o.PreStopSocket != "" }

// requestDrain implements --pre-stop.
func requestDrain(ctx context.Context, o *Options) error {
	if o.PreStopSocket == "" {
		return fmt.Errorf("--pre-stop needs the variable %s, which the injector gives a sidecar with this hook", podapi.PreStopVariable)
	}
	ctx, cancel := context.WithTimeout(ctx, preStopTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://sidecar/", http.NoBody)
	if err != nil {
		return err
	}
	req.Header.Set(tokenHeader, o.APIToken)
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", o.PreStopSocket)
	}}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("tell the sidecar that its pod is terminating: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		return errors.New("the sidecar has refused the request to drain: run the hook with the sidecar's DAPR_API_TOKEN")
	}
	return nil
}

// servePreStop responds to requestDrain.
func (s *Sidecar) servePreStop(w http.ResponseWriter, r *http.Request) {
	if subtle.ConstantTimeCompare([]byte(r.Header.Get(tokenHeader)), []byte(s.o.APIToken)) != 1 {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	s.terminate()
	w.WriteHeader(http.StatusNoContent)
}

// terminate begins the drain of a pod, which handOverActors continues. The app can finish its running work, and use the
// API, until the sidecar ends. terminate does not block, and may be called again.
func (s *Sidecar) terminate() {
	s.terminateOnce.Do(func() {
		s.log.Info("the pod is terminating, so other replicas get its new work and its actors")
		s.drain.gate.SetDraining(true)
		close(s.terminating)
		s.drain.setNoEvents(true)
	})
}

// handOverActors gives the app's actors to other replicas when the pod terminates, unless ctx ends first.
func (s *Sidecar) handOverActors(ctx context.Context) {
	select {
	case <-s.terminating:
		s.drain.awaitRunning(ctx, min(s.o.GracefulShutdown/2, handOverDelay))
		s.actors.HandOver(ctx)
	case <-ctx.Done():
	}
}

// afterGrace calls cut when the app has had enough time for an event whose subscription has just ended. While the
// sidecar drains, that time begins only with its own end: until then, the pod's grace period is the limit.
func (s *Sidecar) afterGrace(grace time.Duration, cut func()) {
	select {
	case <-s.terminating:
		go func() {
			<-s.signalled
			time.AfterFunc(grace, cut)
		}()
	default:
		time.AfterFunc(grace, cut)
	}
}
