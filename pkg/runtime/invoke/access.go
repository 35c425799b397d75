package invoke

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// setCaller sets the headers that name the caller to the names in its certificate,
// if it has one. It returns the app ID of the caller.
func setCaller(ctx context.Context, header map[string][]string, appID, namespace string) string {
	if id, ok := security.PeerID(ctx); ok {
		header[appID], header[namespace] = []string{id.AppID}, []string{id.Namespace}
	}
	if values := header[appID]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// CheckAccess is for calls that reach the app by another path, such as those of actors. It returns an error if
// the access rules deny req to the sidecar whose call has the context.
func (b *Block) CheckAccess(ctx context.Context, req *app.Request) error {
	if err := b.checkAccess(ctx, req); err != nil {
		return withoutCode{err}
	}
	return nil
}

// checkAccess returns an error if the access rules deny a call of another sidecar.
// Only the certificate identifies the caller, never a header.
func (b *Block) checkAccess(ctx context.Context, req *app.Request) error {
	policy := b.access.Load()
	if policy == nil || policy.AllowsAll() {
		return nil
	}
	var caller *security.ID
	if id, hasCertificate := security.PeerID(ctx); hasCertificate {
		caller = &id
	}
	// A call without an HTTP method reaches an HTTP app as POST.
	verb := cmp.Or(req.Verb, http.MethodPost)
	var decision security.Decision
	if b.hasHTTPApp() {
		decision = policy.AllowPath(caller, sentPath(req), verb)
	} else {
		decision = policy.Allow(caller, req.Path, verb)
	}
	b.metrics.countDecision(caller, decision)
	if decision.Allowed {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "access to %s is denied: %s", strings.TrimSpace(req.Verb+" "+req.Path), decision.Reason)
}

// nameDenial adds the code to the message of a denied gRPC call, because apps look for it there.
func nameDenial(err error) error {
	if status.Code(err) != codes.PermissionDenied {
		return err
	}
	return status.Errorf(codes.PermissionDenied, "%v (code = PermissionDenied)", withoutCode{err})
}

// aclMetrics count the decisions of the access rules.
type aclMetrics struct{ appAllowed, appBlocked, globalAllowed, globalBlocked *prometheus.CounterVec }

func newACLMetrics(reg *telemetry.Metrics) aclMetrics {
	counter := func(name, help string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dapr_runtime_acl_" + name + "_total", Help: help}, []string{"trustDomain", "namespace"})
		if reg != nil {
			reg.MustRegister(v)
		}
		return v
	}
	return aclMetrics{
		appAllowed:    counter("app_policy_action_allowed", "Calls that a policy about the calling app allowed."),
		appBlocked:    counter("app_policy_action_blocked", "Calls that a policy about the calling app denied."),
		globalAllowed: counter("global_policy_action_allowed", "Calls that the default for everybody allowed."),
		globalBlocked: counter("global_policy_action_blocked", "Calls that the default for everybody denied."),
	}
}

// countDecision counts a decision. caller is nil if it has no certificate.
func (m aclMetrics) countDecision(caller *security.ID, d security.Decision) {
	var id security.ID
	if caller != nil {
		id = *caller
	}
	counter := m.globalBlocked
	switch {
	case d.ByApp && d.Allowed:
		counter = m.appAllowed
	case d.ByApp:
		counter = m.appBlocked
	case d.Allowed:
		counter = m.globalAllowed
	}
	counter.WithLabelValues(id.TrustDomain, id.Namespace).Inc()
}
