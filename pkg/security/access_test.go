package security

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const deny, allow = "deny", "allow"

var callers = map[string]*ID{
	"app1":             {DefaultTrustDomain, "default", "app1"},
	"app2":             {DefaultTrustDomain, "default", "app2"},
	"app1 of another":  {"other", "default", "app1"},
	"app1 in prod":     {DefaultTrustDomain, "prod", "app1"},
	"a caller unknown": nil,
}

func TestPolicyDefaultActions(t *testing.T) {
	onlyApp1 := []AppRules{{AppID: "app1"}}
	allowApp1 := []AppRules{{AppID: "app1", DefaultAction: allow}}
	for _, c := range []struct {
		name           string
		rules          AccessRules
		caller         string
		allowed, byApp bool
	}{
		{"no rules", AccessRules{}, "app1", true, false},
		{"no rules, no certificate", AccessRules{}, "a caller unknown", true, false},
		{"deny all", AccessRules{DefaultAction: deny}, "app1", false, false},
		{"rules for one app deny the others", AccessRules{Apps: onlyApp1}, "app2", false, false},
		{"the app's default is the general one: deny", AccessRules{Apps: onlyApp1}, "app1", false, true},
		{"the app's default is the general one: allow", AccessRules{DefaultAction: allow, Apps: onlyApp1}, "app1", true, true},
		{"no certificate", AccessRules{Apps: allowApp1}, "a caller unknown", false, false},
		{"the app's default", AccessRules{Apps: allowApp1}, "app1", true, true},
		{"another trust domain", AccessRules{Apps: allowApp1}, "app1 of another", false, false},
		{"another namespace", AccessRules{Apps: allowApp1}, "app1 in prod", false, false},
		{"the last policy for an app counts", AccessRules{Apps: append(allowApp1, onlyApp1...)}, "app1", false, true},
		{"even if it is for another trust domain", AccessRules{Apps: append(allowApp1, AppRules{AppID: "app1", TrustDomain: "other"})}, "app1", false, false},
	} {
		p, err := NewPolicy(c.rules)
		require.NoError(t, err)
		d := p.Allow(callers[c.caller], "/op", "GET")
		require.Equal(t, c.allowed, d.Allowed, c.name)
		require.Equal(t, c.byApp, d.ByApp, c.name)
		require.NotEmpty(t, d.Reason)
	}
}

// ops parses operations such as "deny /a GET,PUT". Without verbs, all match.
func ops(lines ...string) []OperationRule {
	var rules []OperationRule
	for _, line := range lines {
		f := append(strings.Fields(line), "*")
		r := OperationRule{Action: f[0], Name: f[1]}
		if f[2] != "none" {
			r.Verbs = strings.Split(f[2], ",")
		}
		rules = append(rules, r)
	}
	return rules
}

// The results are those of Dapr 1.18.3.
func TestPolicyOperations(t *testing.T) {
	for _, c := range []struct {
		name            string
		operations      []OperationRule
		denied, allowed string // paths, by the default action
	}{
		{"a path and all below", ops("deny /a"), "/a /A a /a/ /a/b /a/b/c //a /x/../a", "/ /ab /b /b/a"},
		{"the case of a name", ops("deny /A/b"), "/a/b /A/B", "/a"},
		{"a name without a slash", ops("deny a"), "/a /a/b", "/b"},
		{"the root", ops("deny /"), "/", "/a"},
		{"one segment", ops("deny /*"), "/ /a /b", "/a/b"},
		{"everything", ops("deny /**"), "/ /a /a/b/c", ""},
		{"one segment at the end", ops("deny /a/*"), "/a /a/b", "/a/b/c /b"},
		{"all segments at the end", ops("deny /a/**"), "/a /a/b /a/b/c", "/b"},
		{"a beginning", ops("deny /a/b*"), "/a/b /a/bcd /a/bcd/e", "/a /a/c"},
		{"an end", ops("deny /*b"), "/ab /b/c", "/a /ba"},
		{"a middle", ops("deny /a*c*e"), "/abcde /ace", "/abcd /aec"},
		{"two stars in the middle are one segment", ops("deny /a/**/c"), "/a/b/c /a/b/c/d", "/a/c /a/b/b/c"},
		{"one star in the middle matches nothing", ops("deny /a/*/c"), "", "/a/b/c /a/b"},
		{"a trailing slash matches nothing", ops("deny /a/"), "", "/a /a/ /a/b"},
		{"the path above decides", ops("allow /a/b", "deny /a"), "/a/b /a", "/b"},
		{"the first of literal and star decides: star", ops("deny /a/*", "allow /a/b"), "/a/b /a/c", "/b"},
		{"the first of literal and star decides: literal", ops("allow /a/b", "deny /a/*"), "/a/c", "/a/b"},
		{"the first of two with one name decides", ops("allow /a GET", "deny /a"), "", "/a"},
		{"the first matching segment decides", ops("allow /a/b", "deny /a*"), "/ab", "/a/c /a/b"},
		{"verbs", ops("deny /a POST,GET", "deny /b POST", "deny /c POST,*"), "/a /c", "/b"},
		{"verbs in small letters", ops("deny /a get"), "", "/a"},
		{"no verbs", ops("deny /a none"), "", "/a"},
		{"no action", []OperationRule{{Name: "/a", Verbs: []string{"*"}}}, "/a", "/b"},
		{"a star in the request", ops("deny /a/b"), "", "/a/* /*"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, err := NewPolicy(AccessRules{HTTP: true, Apps: []AppRules{{AppID: "app1", DefaultAction: allow, Operations: c.operations}}})
			require.NoError(t, err)
			for _, path := range strings.Fields(c.denied) {
				require.False(t, p.Allow(callers["app1"], path, "GET").Allowed, path)
			}
			for _, path := range strings.Fields(c.allowed) {
				require.True(t, p.Allow(callers["app1"], path, "GET").Allowed, path)
			}
		})
	}
}

func TestPolicyOfGRPCApp(t *testing.T) {
	p, err := NewPolicy(AccessRules{Apps: []AppRules{{AppID: "app1", Operations: ops("allow /shop.Orders/New none", "allow /shop.Orders/Get POST")}}})
	require.NoError(t, err)
	for method, allowed := range map[string]bool{"/shop.Orders/New": true, "/shop.Orders/Get": true, "/shop.orders/new": false, "/shop.Orders/Delete": false} {
		require.Equal(t, allowed, p.Allow(callers["app1"], method, "").Allowed, method)
	}
}

func TestPolicyWarnings(t *testing.T) {
	for _, c := range []struct {
		operations []OperationRule
		warning    string // empty: none
	}{
		{ops("allow /a/b", "deny /a/*", "deny /b/**", "allow /c* GET"), ""},
		{ops("allow /a", "allow /a/b"), ""},
		{ops("deny /a", "allow /a/b"), "operations[1] (/a/b) is ignored for calls that policies[0].operations[0] (/a) matches"},
		{ops("allow /a/b", "deny /a"), "operations[0] (/a/b) is ignored for calls that policies[0].operations[1] (/a) matches"},
		{ops("deny /a/*", "allow /a/b"), "operations[1] (/a/b) is ignored for calls that policies[0].operations[0] (/a/*) matches"},
		{ops("deny /a GET", "deny /a POST"), "operations[1] (/a) is ignored for calls that policies[0].operations[0] (/a) matches"},
		{ops("deny /a none"), "operations[0] (/a) has no effect, because it has no httpVerb"},
		{ops("deny /a get"), `operations[0] (/a) has the httpVerb "get", which matches no call: write GET`},
		{ops("deny /a/"), "operations[0] (/a/) matches no call"},
		{ops("deny /a/*/c"), "operations[0] (/a/*/c) matches no call"},
		{[]OperationRule{{Name: "/a", Verbs: []string{"*"}}}, "operations[0] (/a) has no action and therefore denies calls"},
	} {
		p, err := NewPolicy(AccessRules{HTTP: true, Apps: []AppRules{{AppID: "app1", Operations: c.operations}}})
		require.NoError(t, err)
		if c.warning == "" {
			require.Empty(t, p.Warnings())
			continue
		}
		require.Len(t, p.Warnings(), 1)
		require.Contains(t, p.Warnings()[0], "accessControl.policies[0]."+c.warning)
	}
}

func TestPolicyErrors(t *testing.T) {
	for field, r := range map[string]AccessRules{
		`accessControl.defaultAction "no"`:                         {DefaultAction: "no"},
		`accessControl.policies[1].defaultAction "x"`:              {Apps: []AppRules{{AppID: "a"}, {AppID: "b", DefaultAction: "x"}}},
		`accessControl.policies[0].operations[0].action "perhaps"`: {Apps: []AppRules{{AppID: "a", Operations: []OperationRule{{Name: "/", Action: "perhaps"}}}}},
	} {
		_, err := NewPolicy(r)
		require.EqualError(t, err, field+": use allow or deny")
	}
}

func TestPolicyAllowsAll(t *testing.T) {
	for _, c := range []struct {
		rules AccessRules
		all   bool
	}{
		{AccessRules{}, true},
		{AccessRules{DefaultAction: allow}, true},
		{AccessRules{DefaultAction: deny}, false},
		{AccessRules{DefaultAction: allow, Apps: []AppRules{{AppID: "a"}}}, false},
	} {
		p, err := NewPolicy(c.rules)
		require.NoError(t, err)
		require.Equal(t, c.all, p.AllowsAll())
	}
}

// The caller chooses the path. No path may take long.
func TestPolicyWithLongPath(t *testing.T) {
	p, err := NewPolicy(AccessRules{Apps: []AppRules{{AppID: "app1", Operations: ops("allow /*a*a*a*a*a*b/**/c")}}})
	require.NoError(t, err)
	began := time.Now()
	for _, path := range []string{strings.Repeat("/a", 500_000), strings.Repeat("a", 1_000_000)} {
		require.False(t, p.Allow(callers["app1"], path, "GET").Allowed)
	}
	require.Less(t, time.Since(began), time.Minute)
}

// Another way to write a path must not change the decision.
func FuzzPolicy(f *testing.F) {
	for _, seed := range []string{"/op/a", "op/../op/x", "//op//y/.", "/op/%2e%2e/z", "/*/x", "?", "/op?/../../a", ""} {
		f.Add(seed, "GET")
	}
	p, err := NewPolicy(AccessRules{HTTP: true, Apps: []AppRules{{AppID: "app1", DefaultAction: allow, Operations: ops("deny /op", "deny /a/**/b PUT", "allow /x/*")}}})
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, method, verb string) {
		d := p.Allow(callers["app1"], method, verb)
		clean := "/" + strings.Join(p.segments(method), "/")
		require.Equal(t, d, p.Allow(callers["app1"], "/."+clean+"/./", verb))
		if strings.HasPrefix(clean, "/op/") && !strings.Contains(clean, "..") {
			require.False(t, d.Allowed)
		}
	})
}

func TestARuleWithEscapesMatchesEverySpelling(t *testing.T) {
	p, err := NewPolicy(AccessRules{HTTP: true, Apps: []AppRules{{AppID: "app1", DefaultAction: allow, Operations: ops("deny /my%20files", "deny /all%2A")}}})
	require.NoError(t, err)
	require.Empty(t, p.Warnings())
	for path, allowed := range map[string]bool{"/my%20files": false, "/%6Dy%20files/a": false, "/my%20files;v=1": false, "/myfiles": true, "/allowed": true} {
		require.Equal(t, allowed, p.AllowPath(callers["app1"], path, "GET").Allowed, path)
	}
}

func TestNamespacesAndTrustDomainsOfPolicies(t *testing.T) {
	shop := AccessRules{Namespace: "shop", TrustDomain: "corp"}
	project := AccessRules{Namespace: "shop", InProject: true, IgnoreTrustDomains: true}
	for _, c := range []struct {
		name           string
		own            AccessRules
		policy         AppRules
		caller         string
		allows, denies bool
	}{
		{"its own namespace", shop, AppRules{}, "public/ns/shop", true, true},
		{"its own trust domain", shop, AppRules{}, "corp/ns/shop", true, true},
		{"another trust domain", shop, AppRules{}, "other/ns/shop", false, true},
		{"the namespace default", shop, AppRules{}, "public/ns/default", false, true},
		{"another namespace", shop, AppRules{}, "public/ns/other", false, false},
		{"default is written", shop, AppRules{Namespace: "default"}, "public/ns/default", true, true},
		{"default is not its own", shop, AppRules{Namespace: "default"}, "public/ns/shop", false, false},
		{"a trust domain is written", shop, AppRules{TrustDomain: "corp"}, "public/ns/shop", false, false},
		{"default in a project", project, AppRules{Namespace: "default"}, "public/ns/shop", true, true},
		{"default beside a project", project, AppRules{Namespace: "default"}, "public/ns/default", true, true},
		{"another project", project, AppRules{Namespace: "default"}, "public/ns/other", false, false},
		{"a trust domain on a laptop", project, AppRules{TrustDomain: "corp"}, "public/ns/shop", true, true},
	} {
		caller, err := ParseID("spiffe://" + c.caller + "/web")
		require.NoError(t, err)
		allowed := func(ofPolicy, ofOthers string) bool {
			rules, policy := c.own, c.policy
			policy.AppID, policy.DefaultAction = "web", ofPolicy
			rules.DefaultAction, rules.Apps = ofOthers, []AppRules{policy}
			p, err := NewPolicy(rules)
			require.NoError(t, err)
			return p.Allow(&caller, "refund", "POST").Allowed
		}
		require.Equal(t, c.allows, allowed(allow, deny), "%s: a policy that allows", c.name)
		require.Equal(t, c.denies, !allowed(deny, allow), "%s: a policy that denies", c.name)
	}
}

// The second policy was written when a missing namespace meant "default".
func TestAPolicyThatNamesTheNamespaceComesFirst(t *testing.T) {
	p, err := NewPolicy(AccessRules{Namespace: "shop", DefaultAction: allow, Apps: []AppRules{
		{AppID: "web", Namespace: "shop", DefaultAction: allow}, {AppID: "web", DefaultAction: deny},
	}})
	require.NoError(t, err)
	require.True(t, p.Allow(&ID{DefaultTrustDomain, "shop", "web"}, "refund", "POST").Allowed)
	require.False(t, p.Allow(&ID{DefaultTrustDomain, "default", "web"}, "refund", "POST").Allowed)
}

func TestAPolicyOfAnotherTrustDomainHidesNoDenial(t *testing.T) {
	p, err := NewPolicy(AccessRules{Namespace: "shop", DefaultAction: allow, Apps: []AppRules{
		{AppID: "web", Namespace: "shop", TrustDomain: "corp", DefaultAction: allow}, {AppID: "web", DefaultAction: deny},
	}})
	require.NoError(t, err)
	require.False(t, p.Allow(&ID{DefaultTrustDomain, "shop", "web"}, "refund", "POST").Allowed)
}
