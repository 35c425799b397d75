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

// setCaller sets the headers that name the caller to the names in its certificate, if it has one. It returns the caller
// that the headers name, without a trust domain. Its fields are empty if a header is missing.
func setCaller(ctx context.Context, header map[string][]string, appID, namespace string) security.ID {
	if id, ok := security.PeerID(ctx); ok {
		header[appID], header[namespace] = []string{id.AppID}, []string{id.Namespace}
	}
	first := func(name string) string {
		if values := header[name]; len(values) > 0 {
			return values[0]
		}
		return ""
	}
	return security.ID{AppID: first(appID), Namespace: first(namespace)}
}

// CheckAccess is for calls that reach the app by another path, such as those of actors. It returns an error if
// the access rules deny req to the sidecar whose call has the context. appID is the app of this namespace that the call
// names as its caller, or empty.
func (b *Block) CheckAccess(ctx context.Context, appID string, req *app.Request) error {
	if err := b.checkAccess(ctx, security.ID{AppID: appID}, req); err != nil {
		return withoutCode{err}
	}
	return nil
}

// identify returns the caller of a request, or nil if it is unknown. Without a certificate, that is the app that the
// request names. This is proven only if no stranger can call the sidecar.
func (b *Block) identify(ctx context.Context, named security.ID) (_ *security.ID, proven bool) {
	if id, hasCertificate := security.PeerID(ctx); hasCertificate {
		return &id, true
	}
	if named.AppID == "" {
		return nil, false
	}
	named.TrustDomain = security.DefaultTrustDomain
	named.Namespace = cmp.Or(named.Namespace, b.o.Namespace)
	return &named, b.o.OwnCallersOnly
}

// decide applies the access rules to a call.
func (b *Block) decide(policy *security.Policy, caller *security.ID, req *app.Request) security.Decision {
	// A call without an HTTP method reaches an HTTP app as POST.
	verb := cmp.Or(req.Verb, http.MethodPost)
	if b.hasHTTPApp() {
		return policy.AllowPath(caller, sentPath(req), verb)
	}
	return policy.Allow(caller, req.Path, verb)
}

// checkAccess returns an error if the access rules deny a call of another sidecar. named is the caller that the call names.
func (b *Block) checkAccess(ctx context.Context, named security.ID, req *app.Request) error {
	policy := b.access.Load()
	if policy == nil || policy.AllowsAll() {
		return nil
	}
	caller, proven := b.identify(ctx, named)
	decision := b.decide(policy, caller, req)
	if !proven { // anyone can claim a name, so it can only lose access, and is no label of a metric
		caller = nil
		if decision.Allowed {
			decision = b.decide(policy, nil, req)
		}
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

// countDecision counts a decision. caller is nil if its identity is not proven.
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
