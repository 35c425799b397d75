package migration

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
)

func TestEachDeniedCallerIsNamed(t *testing.T) {
	const (
		allow  = "operations: [{name: /actors/Cart/**, httpVerb: [PUT], action: allow}]"
		denyBy = "defaultAction: deny, "
	)
	app := func(namespace, id, configuration string) App {
		return App{Namespace: namespace, ID: id, annotations: map[string]string{"dapr.io/config": configuration}}
	}
	host := app("shop", "cart", "x")
	host.actorTypes = []string{"Cart"}
	apps := []App{host, app("shop", "a", ""), app("shop", "b", ""), app("other", "c", "")}
	for name, c := range map[string]struct {
		rules, denied, onPurpose string
		withoutMTLS              bool
	}{
		"no rules":              {},
		"all are denied":        {rules: denyBy, denied: "a, b"},
		"one is allowed":        {rules: denyBy + "policies: [{appId: a, namespace: shop, " + allow + "}]", denied: "b"},
		"policies imply deny":   {rules: "policies: [{appId: a, namespace: shop, " + allow + "}]", denied: "b"},
		"both are allowed":      {rules: denyBy + "policies: [{appId: a, namespace: shop, " + allow + "}, {appId: b, namespace: shop, defaultAction: allow}]"},
		"another namespace":     {rules: denyBy + "policies: [{appId: a, namespace: default, " + allow + "}]", denied: "a, b"},
		"no namespace":          {rules: denyBy + "policies: [{appId: a, " + allow + "}]", denied: "b"},
		"another trust domain":  {rules: denyBy + "policies: [{appId: a, namespace: shop, trustDomain: corp, " + allow + "}]", denied: "a, b"},
		"another verb":          {rules: denyBy + "policies: [{appId: a, namespace: shop, " + strings.Replace(allow, "PUT", "POST", 1) + "}]", denied: "a, b"},
		"another type":          {rules: denyBy + "policies: [{appId: a, namespace: shop, " + strings.Replace(allow, "Cart", "User", 1) + "}]", denied: "a, b"},
		"without certificates":  {rules: denyBy + "policies: [{appId: a, namespace: shop, " + allow + "}]", withoutMTLS: true, denied: "a, b"},
		"a caller without pods": {rules: "defaultAction: allow, policies: [{appId: later, namespace: shop, defaultAction: deny}]", denied: "later"},
		"on purpose":            {rules: denyBy + "policies: [{appId: a, namespace: shop, " + strings.Replace(allow, "allow", "deny", 1) + "}]", denied: "b", onPurpose: "a"},
	} {
		t.Run(name, func(t *testing.T) {
			var f Findings
			resources := checkResources(objects(t, ofDapr("Configuration", "spec: {accessControl: {"+c.rules+"}}")), new(Findings))
			require.Len(t, resources, 1)
			checkCallers(host, apps, resources, !c.withoutMTLS, &f)
			named := func(lines []string) string {
				_, callers, _ := strings.Cut(strings.Join(lines, "\n"), "Cart from ")
				callers, _, _ = strings.Cut(callers, ";")
				return callers
			}
			require.Equal(t, c.denied, named(f.Problems), "%q", f.Problems)
			require.Equal(t, c.onPurpose, named(f.Warnings), "%q", f.Warnings)
		})
	}
}

func TestDefaultsAreKeptOrListed(t *testing.T) {
	values := translate(helm.Values{}, nil, 1)
	kept, changed, err := compareDefaults(helm.Values{}, values)
	require.NoError(t, err)
	require.Len(t, changed, len(daprsDefaults())-len(kept))
	require.Contains(t, kept, "dapr_sidecar_injector.nativeSidecar")
	require.Contains(t, changed, "dapr_scheduler.etcdMaxWals: from 10 to 5")
	chart, err := helm.Load(embed.Chart(), "edge")
	require.NoError(t, err)
	rendered, err := chart.Template(t.Context(), helm.Target{Release: release, Namespace: "dapr-system"}, values)
	require.NoError(t, err)
	require.Regexp(t, `NATIVE_SIDECAR_ENABLED\s+value: "false"`, rendered.Manifest)

	kept, changed, err = compareDefaults(helm.Values{}, helm.Values{})
	require.NoError(t, err)
	require.Empty(t, kept, "our chart has another default for each")
	require.Contains(t, changed, "dapr_sidecar_injector.nativeSidecar: from false to true")
	require.NotContains(t, strings.Join(changed, "\n"), "to null", "our chart has each")

	daprs := helm.Values{}
	require.NoError(t, daprs.Set("dapr_scheduler.etcdMaxWals=7,dapr_sidecar_injector.nativeSidecar=true"))
	kept, changed, err = compareDefaults(daprs, translate(daprs, nil, 1))
	require.NoError(t, err)
	require.NotRegexp(t, "etcdMaxWals|nativeSidecar", strings.Join(append(kept, changed...), " "), "the user's own values are no defaults")
}

func TestPlacementInDaprsSchedulerIsRefusedByName(t *testing.T) {
	p := &Plan{daprsValues: helm.Values{}}
	require.NoError(t, p.daprsValues.Set("global.scheduler.placement.enabled=false"))
	checkPlacement(p)
	require.Empty(t, p.Fatal)
	require.NoError(t, p.daprsValues.Set("global.scheduler.placement.enabled=true"))
	checkPlacement(p)
	require.Len(t, p.Fatal, 1)
	require.Contains(t, p.Fatal[0], "global.scheduler.placement.enabled=false")
}
