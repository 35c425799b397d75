package injector

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// Intervals between two passes: after a successful one, and after a failed one.
const (
	reconcileInterval = 10 * time.Second
	retryInterval     = time.Second
)

// anchors are the root certificates that the injector's certificate leads to.
type anchors interface {
	PEM() []byte
	Changed() <-chan struct{}
}

// reconciler keeps the trust anchors in the webhook configuration, and the settings
// of the injector up to date with the cluster.
type reconciler struct {
	log      *slog.Logger
	health   *service.Health
	cluster  *cluster
	anchors  anchors
	interval time.Duration

	settings     atomic.Pointer[inject.Settings]
	trusted      bool // the webhook configuration has the anchors
	foreign      foreignAnchors
	versionKnown bool              // the version of the cluster was read
	logged       map[string]string // the last error of each action
}

func newReconciler(p *service.Process, c *cluster, a anchors, s inject.Settings) *reconciler {
	r := &reconciler{
		log: p.Log, health: p.Health, cluster: c, anchors: a, interval: reconcileInterval,
		logged: make(map[string]string), foreign: make(foreignAnchors),
	}
	// Plain containers work in every cluster, so use them until the version is known.
	s.ClusterLacksNativeSidecars = true
	r.settings.Store(&s)
	r.health.Set(webhookPart, "not updated yet")
	return r
}

// Settings returns the current settings.
func (r *reconciler) Settings() inject.Settings {
	s := *r.settings.Load()
	s.TrustAnchors = string(r.anchors.PEM()) // they can arrive in the middle of the pass that makes the injector ready
	return s
}

func (r *reconciler) run(ctx context.Context) error {
	for {
		changed := r.anchors.Changed()
		r.readSettings(ctx)
		wait := r.interval
		if !r.setCABundle(ctx) {
			wait = min(wait, retryInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(wait):
		}
	}
}

// readSettings updates the settings from the cluster. A setting that cannot be read
// keeps its value.
func (r *reconciler) readSettings(ctx context.Context) {
	s := *r.settings.Load()
	mtls, err := r.cluster.mtls(ctx)
	r.logError(ctx, "read Configuration "+systemConfiguration, err)
	if err == nil {
		s.MTLS = mtls
	}
	if !r.versionKnown {
		native, err := r.cluster.nativeSidecars(ctx)
		r.logError(ctx, "read the version of the cluster", err)
		s.ClusterLacksNativeSidecars, r.versionKnown = !native, err == nil
	}
	r.settings.Store(&s)
}

// setCABundle updates the webhook configuration. It returns false if the API server
// would not trust the injector.
func (r *reconciler) setCABundle(ctx context.Context) bool {
	bundle := r.anchors.PEM()
	if len(bundle) == 0 {
		r.health.Set(webhookPart, "there are no trust anchors yet")
		return false
	}
	changed, err := r.updateCABundle(ctx, bundle)
	r.logError(ctx, "update webhook configuration "+configurationName, err)
	switch {
	case err == nil && !r.trusted:
		r.log.Info("the webhook configuration has the trust anchors of this injector")
	case err == nil && changed:
		r.log.Info("the webhook configuration was changed; it has the trust anchors of this injector again")
	case kubeapi.Unavailable(err) && r.trusted:
		// The webhook must stay ready, or the pods that the API server still creates would get no sidecar.
		return true
	case err != nil:
		r.trusted = false
		r.health.Set(webhookPart, err.Error())
		return false
	}
	r.trusted = true
	r.health.Set(webhookPart, "")
	return true
}

// updateCABundle reports whether it changed the webhook configuration.
func (r *reconciler) updateCABundle(ctx context.Context, own []byte) (changed bool, err error) {
	for range 3 {
		current, version, err := r.cluster.caBundle(ctx)
		if err != nil {
			return false, err
		}
		wanted := r.foreign.merge(own, current, time.Now())
		if bytes.Equal(wanted, current) {
			return false, nil
		}
		if err = r.cluster.setCABundle(ctx, wanted, version); !apierrors.IsConflict(err) {
			return err == nil, err
		}
	}
	return false, errors.New("other processes change it all the time")
}

// logError logs the error of an action unless it is the same as last time.
func (r *reconciler) logError(ctx context.Context, action string, err error) {
	text := ""
	if err != nil && ctx.Err() == nil {
		text = err.Error()
	}
	if text != "" && text != r.logged[action] {
		r.log.Error(action + ": " + text + "; retrying")
	}
	r.logged[action] = text
}
