package release

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
)

// declining is a user who answers no.
type declining struct {
	UI
	question string
}

func (u *declining) Confirm(question string) (bool, error) {
	u.question = question
	return false, nil
}

func TestForgottenValuesNeedAConfirmation(t *testing.T) {
	const both = "apps.orders.service=ClusterIP,defaults.replicas=2"
	for _, c := range []struct{ before, now, dropped string }{
		{before: "", now: both},
		{before: both, now: both},
		{before: both, now: "apps.orders.service=NodePort,defaults.replicas=3,redis.size=1Gi"},
		{before: both, now: "defaults.replicas=2", dropped: "apps.orders.service"},
		{before: both, now: "", dropped: "apps.orders.service, defaults.replicas"},
	} {
		user := &declining{}
		given := func(set string) *Deployment {
			d := &Deployment{Release: &Release{UI: user}, Values: helm.Values{}, Overrides: helm.Values{}}
			require.NoError(t, d.Overrides.Set(set))
			d.noteOverrides()
			return d
		}
		err := given(c.now).confirmDroppedOverrides(&helm.Release{Values: given(c.before).Values})
		if c.dropped == "" {
			require.NoError(t, err, c)
			continue
		}
		require.ErrorIs(t, err, errDeclined, c)
		require.Contains(t, user.question, "was given "+c.dropped+", and this one is not")
	}
}

func TestAMisspelledValueOfAnAppGetsASuggestion(t *testing.T) {
	chart, err := projectchart.Load()
	require.NoError(t, err)
	values := helm.Values{}
	values.Put(2, "apps", "orders", "replica")
	_, err = chart.Template(t.Context(), helm.Target{Release: "shop", Namespace: "shop"}, values)
	require.ErrorContains(t, err, `apps.orders.replica: there is no such value; did you mean "replicas"?`)
}
