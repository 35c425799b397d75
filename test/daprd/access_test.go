package daprd

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const accessRules = `
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: guarded}
spec:
  accessControl:
    defaultAction: deny
    policies:
    - appId: caller
      defaultAction: allow
      operations:
      - {name: /admin, httpVerb: ['*'], action: deny}
      - {name: /admin/open, httpVerb: ['*'], action: allow}
      - {name: /one/*, httpVerb: ['*'], action: deny}
      - {name: /start*, httpVerb: ['*'], action: deny}
      - {name: /stars/*, httpVerb: ['*'], action: deny}
      - {name: /stars/literal, httpVerb: ['*'], action: allow}
      - {name: /twice, httpVerb: [GET], action: allow}
      - {name: /twice, httpVerb: ['*'], action: deny}
      - {name: /noverb, action: deny}
      - {name: /lower, httpVerb: [get], action: deny}
      - {name: /slash/, httpVerb: ['*'], action: deny}
`

// Access rules have the same effect as in Dapr 1.18.
func TestAccessRules(t *testing.T) {
	t.Parallel()
	args, env := newAuthority(t, "{}")
	home := t.TempDir()
	callee := start(t, "callee", rig.Given{Home: home, Env: env, Args: append([]string{"--app-port", httpApp(t, echo)}, args...), Config: accessRules})
	callee.WaitFor("/v1.0/healthz")
	caller := start(t, "caller", rig.Given{Home: home, Env: env, Args: args})
	for path, status := range map[string]int{
		"admin": 403, "admin/users": 403, "ADMIN": 403, "Admin/users": 403, "admin/open": 403,
		"one": 403, "one/a": 403, "one/a/b": 200,
		"start": 403, "started/a": 403, "sta": 200,
		"stars/literal": 403, "twice": 200, "noverb": 200, "lower": 200, "slash": 200,
		"public%23%2F..%2Fadmin": 403, "public%23": 403, "public%2Fa": 403, "public/a%20b/": 200,
	} {
		a := caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/"+path, "")
		require.Equal(t, status, a.Status, "%s: %s", path, a.Body)
	}

	_, err := grpcClient{s: caller}.invoke("callee", invocation{verb: "GET", method: "admin/users"})
	var r *refusal
	require.ErrorAs(t, err, &r)
	require.Equal(t, codes.Internal, r.code)
	require.Contains(t, r.message, "failed to invoke, id: callee, err: access to GET admin/users is denied")

	for _, rule := range []string{"operations[1] (/admin/open) is ignored", "operations[5] (/stars/literal) is ignored", "operations[7] (/twice) is ignored", "operations[8] (/noverb) has no effect"} {
		callee.WaitLogOnce(rule)
	}
}

func TestAccessRulesWithoutMTLS(t *testing.T) {
	t.Parallel()
	rules := func(ofPolicy, ofOthers string) string {
		return "{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: c}, spec: {accessControl: " +
			"{defaultAction: " + ofOthers + ", policies: [{appId: web, defaultAction: " + ofPolicy + "}]}, " +
			"nameResolution: {configuration: {multicast: false}}}}"
	}
	for name, c := range map[string]struct {
		config    string
		env       []string
		web, till int
	}{
		"private, a policy denies": {config: rules("deny", "allow"), web: 403, till: 200},
		"private, a policy allows": {config: rules("allow", "deny"), web: 200, till: 403},
		"public, a policy denies":  {config: rules("deny", "allow"), env: []string{anyUser}, web: 403, till: 200},
		"public, a policy allows":  {config: rules("allow", "deny"), env: []string{anyUser}, web: 403, till: 403},
	} {
		home := t.TempDir()
		callee := start(t, "callee", rig.Given{Home: home, Env: c.env, Args: []string{"--app-port", httpApp(t, echo)}, Config: c.config})
		callee.WaitFor("/v1.0/healthz")
		for appID, status := range map[string]int{"web": c.web, "till": c.till} {
			a := start(t, appID, rig.Given{Home: home}).Call(http.MethodGet, "/v1.0/invoke/callee/method/refund", "")
			require.Equal(t, status, a.Status, "%s: %s: %s", name, appID, a.Body)
		}
	}
}
