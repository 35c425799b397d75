package alerts

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// dashboard has the fields of Grafana's JSON model that the tests read.
type dashboard struct {
	UID        string
	Templating struct {
		List []struct {
			Name, Type, Query, AllValue string
			Datasource                  struct{ UID string }
		}
	}
	Panels []struct {
		ID                       int
		Type, Title, Description string
		Datasource               struct{ UID string }
		GridPos                  struct{ X, Y, W, H int }
		Targets                  []query
	}
}

type query struct{ Expr, LegendFormat string }

func readDashboards(t *testing.T) (all []dashboard) {
	t.Helper()
	files, err := filepath.Glob("../../embed/chart/dashboards/*.json")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var d dashboard
		require.NoError(t, json.Unmarshal(text, &d), file)
		all = append(all, d)
	}
	return all
}

func TestDashboardsAreWellFormed(t *testing.T) {
	t.Parallel()
	for _, d := range readDashboards(t) {
		var variables []string
		for _, v := range d.Templating.List {
			variables = append(variables, v.Name)
			require.True(t, v.Type == "datasource" || v.Datasource.UID == "${datasource}", "%s: %s", d.UID, v.Name)
		}
		require.Equal(t, []string{"datasource", "namespace", "app"}, variables, d.UID)
		ids, cells := make(map[int]bool), make(map[[2]int]string)
		for _, panel := range d.Panels {
			name, at := d.UID+": "+panel.Title, panel.GridPos
			require.False(t, ids[panel.ID], "%s needs an ID of its own", name)
			ids[panel.ID] = true
			require.LessOrEqual(t, at.X+at.W, 24, name)
			for i := range at.W * at.H {
				cell := [2]int{at.X + i%at.W, at.Y + i/at.W}
				require.Empty(t, cells[cell], "%s overlaps it", name)
				cells[cell] = name
			}
			if panel.Type != "row" {
				require.Equal(t, "${datasource}", panel.Datasource.UID, name)
				require.NotEmpty(t, panel.Description, name)
				require.NotEmpty(t, panel.Targets, name)
			}
		}
	}
}

// selection has the value of each variable, as Grafana writes it into a query.
type selection map[string]string

func (s selection) expand(expr string) string {
	return os.Expand(expr, func(name string) string {
		if name == "__rate_interval" {
			return "1m"
		}
		return s[name] // an unknown variable matches no series
	})
}

// test runs each query with "All", with every value that the variables offer, and with a namespace and an app that
// do not exist.
func (d dashboard) test(t *testing.T, in *installation, p *prometheus) {
	t.Helper()
	all := selection{}
	for _, v := range d.Templating.List {
		all[v.Name] = v.AllValue
	}
	d.checks(all, p).await(t, in)

	offered := selection{}
	for _, v := range d.Templating.List {
		if v.Type == "datasource" {
			continue
		}
		eventually.NoError(t, patience, func() error {
			values, err := p.labelValues(offered.expand(v.Query))
			offered[v.Name] = "(" + strings.Join(values, "|") + ")"
			return err
		})
	}
	d.checks(offered, p).await(t, in)

	for _, panel := range d.Panels {
		for _, q := range panel.Targets {
			others := []selection{{"namespace": "other", "app": all["app"]}}
			if strings.Contains(q.Expr, "app_id") {
				others = append(others, selection{"namespace": all["namespace"], "app": "other"})
			}
			for _, other := range others {
				samples, err := p.query(other.expand(strings.TrimSuffix(q.Expr, " or vector(0)")))
				require.NoError(t, err)
				require.Empty(t, samples, "%s ignores a variable of %v", panel.Title, other)
			}
		}
	}
}

func (d dashboard) checks(s selection, p *prometheus) checks {
	all := checks{}
	for _, panel := range d.Panels {
		for i, q := range panel.Targets {
			q.Expr = s.expand(q.Expr)
			all[fmt.Sprintf("query %d of panel %d, %s", i+1, panel.ID, panel.Title)] = func() error { return p.checkPanel(q) }
		}
	}
	return all
}

var legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)

// checkPanel returns an error unless a query has only real names, and returns numbers with the labels of its legend.
func (p *prometheus) checkPanel(q query) error {
	samples, err := p.query(q.Expr)
	if err := errors.Join(err, p.checkNames(q.Expr)); err != nil {
		return err
	}
	if !slices.ContainsFunc(samples, func(s sample) bool { return !slices.Contains([]any{"NaN", "+Inf", "-Inf"}, s.Value[1]) }) {
		return fmt.Errorf("%s returns no number", q.Expr)
	}
	for _, label := range legendLabel.FindAllStringSubmatch(q.LegendFormat, -1) {
		if slices.ContainsFunc(samples, func(s sample) bool { return s.Metric[label[1]] == "" }) {
			return fmt.Errorf("%s lacks the legend's label %s", q.Expr, label[1])
		}
	}
	return nil
}

var variableQuery = regexp.MustCompile(`^label_values\((.+), (\w+)\)$`)

// labelValues runs the query of a variable, as Grafana does. It fails if there are no values.
func (p *prometheus) labelValues(query string) (values []string, err error) {
	parts := variableQuery.FindStringSubmatch(query)
	if parts == nil {
		return nil, fmt.Errorf("%s is not label_values(SELECTOR, LABEL)", query)
	}
	err = errors.Join(p.checkNames(parts[1]), p.get("label/"+parts[2]+"/values", url.Values{"match[]": {parts[1]}}, &values))
	if err == nil && len(values) == 0 {
		err = fmt.Errorf("%s has no values", query)
	}
	return values, err
}
