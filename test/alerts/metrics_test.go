package alerts

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const patience = 90 * time.Second

// checks are functions by the name of what they check.
type checks map[string]func() error

// await sends traffic until each check has passed once.
func (c checks) await(t *testing.T, in *installation) {
	t.Helper()
	require.NotEmpty(t, c)
	eventually.NoError(t, patience, func() error {
		in.sendTraffic()
		var failures []error
		maps.DeleteFunc(c, func(name string, check func() error) bool {
			err := check()
			if err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", name, err))
			}
			return err == nil
		})
		return errors.Join(failures...)
	})
}

func TestQueriesFindRealMetrics(t *testing.T) {
	tier.Second(t, "starts the control plane and Prometheus")
	t.Parallel()
	in := startInstallation(t)
	p := startPrometheus(t, in.targets)
	eventually.NoError(t, patience, func() error { return p.checkNames(`dapr_runtime_component_loaded{app_id="gone"}`) })
	in.gone.Kill()

	t.Run("alerts", func(t *testing.T) {
		all := checks{}
		for _, r := range readRules(t) {
			all[r.Alert] = func() error { return p.checkNames(r.Expr) }
		}
		all.await(t, in)
	})
	for _, d := range readDashboards(t) {
		t.Run(d.UID, func(t *testing.T) { d.test(t, in, p) })
	}
	t.Run("mistakes are found", func(t *testing.T) {
		const metric = "dapr_control_plane_ready"
		require.NoError(t, p.checkPanel(query{"sum by (pod) (" + metric + ")", "{{pod}}"}))
		for mistake, want := range map[query]string{
			{Expr: "sum(" + metric + "_total) or vector(0)"}:                    "no series matches",
			{Expr: metric + `{control_plane="operater"} or ` + metric}:          "no series matches",
			{Expr: metric + `{service=~".*"}`}:                                  "has no label service",
			{Expr: "sum by (pod, service) (" + metric + ")"}:                    "has the label service",
			{Expr: metric + " > 1"}:                                             "returns no number",
			{Expr: "0 * " + metric + " / 0"}:                                    "returns no number",
			{Expr: "rate(" + metric + ")"}:                                      "Prometheus rejects it",
			{Expr: "sum by (pod) (" + metric + ")", LegendFormat: "{{app_id}}"}: "lacks the legend's label app_id",
		} {
			require.ErrorContains(t, p.checkPanel(mistake), want, mistake.Expr)
		}
	})
}
