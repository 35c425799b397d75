package alerts

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// prometheus is a running server.
type prometheus struct {
	url    string
	client *http.Client
}

// startPrometheus gives each target the labels that a PodMonitor would give it.
func startPrometheus(t *testing.T, targets []target) *prometheus {
	t.Helper()
	_, err := exec.LookPath("prometheus")
	require.NoError(t, err, "Prometheus is not installed: run make deps")
	var static []any
	for _, target := range targets {
		static = append(static, map[string]any{"targets": []string{target.address}, "labels": map[string]string{"namespace": target.namespace, "pod": target.pod}})
	}
	config, err := yaml.Marshal(map[string]any{"scrape_configs": []any{map[string]any{"job_name": "dapr", "scrape_interval": "2s", "static_configs": static}}})
	require.NoError(t, err)
	file, address := filepath.Join(t.TempDir(), "prometheus.yaml"), "127.0.0.1:"+servers.FreePort(t)
	require.NoError(t, os.WriteFile(file, config, 0o600))
	process := rig.Run(t, exec.Command("prometheus", "--config.file", file, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", address))
	process.WaitLog("Server is ready to receive web requests")
	p := &prometheus{url: "http://" + address + "/api/v1/", client: &http.Client{Transport: &http.Transport{}}}
	t.Cleanup(p.client.CloseIdleConnections)
	return p
}

func (p *prometheus) get(path string, query url.Values, data any) error {
	response, err := rig.Request(p.client, http.MethodGet, p.url+path+"?"+query.Encode(), "")
	if err != nil {
		return err
	}
	if response.Status != http.StatusOK {
		return fmt.Errorf("Prometheus rejects it: %s", response.Body)
	}
	return json.Unmarshal([]byte(response.Body), &struct{ Data any }{data})
}

type sample struct {
	Metric map[string]string
	Value  [2]any // the time, and the value as a string
}

func (p *prometheus) query(expr string) ([]sample, error) {
	var data struct{ Result []sample }
	err := p.get("query", url.Values{"query": {expr}}, &data)
	return data.Result, err
}

// These patterns take PromQL apart, as far as our queries use it. Prometheus' own parser is in a module with hundreds
// of dependencies. Syntax that they do not know counts as the name of a metric, and so fails the test.
var (
	quoted    = regexp.MustCompile(`"[^"]*"`)
	labelList = regexp.MustCompile(`\b(?:by|on|group_left) \(([^)]*)\)`)
	duration  = regexp.MustCompile(`\[\d+[smh]\]|\boffset \d+[smh]`)
	// operand is a selector, a keyword, or a function with its parenthesis.
	operand = regexp.MustCompile(`\{[^}]*\}|\b[A-Za-z_]\w*(\{[^}]*\}|\s*\()?`)
	matched = regexp.MustCompile(`(\w+)(?:=|!=|=~|!~)""`)
)

// checkNames returns an error unless every selector in an expression matches a series that has all of its labels, and
// one of these series has each label that the expression groups or joins by. Running the expression would not show
// that: "or" hides an empty operand, and a label that does not exist matches != and .*.
func (p *prometheus) checkNames(expr string) error {
	known := make(map[string]bool)
	for _, selector := range operand.FindAllString(duration.ReplaceAllString(labelList.ReplaceAllString(expr, ""), ""), -1) {
		if strings.HasSuffix(selector, "(") || slices.Contains([]string{"or", "and", "unless"}, selector) {
			continue
		}
		var names []string
		if err := p.get("labels", url.Values{"match[]": {selector}}, &names); err != nil {
			return err
		}
		if len(names) == 0 {
			return fmt.Errorf("no series matches %s", selector)
		}
		for _, matcher := range matched.FindAllStringSubmatch(quoted.ReplaceAllString(selector, `""`), -1) {
			if !slices.Contains(names, matcher[1]) {
				return fmt.Errorf("%s has no label %s", selector, matcher[1])
			}
		}
		for _, name := range names {
			known[name] = true
		}
	}
	if len(known) == 0 {
		return errors.New("it has no metric")
	}
	for _, list := range labelList.FindAllStringSubmatch(expr, -1) {
		for label := range strings.SplitSeq(list[1], ",") {
			if label = strings.TrimSpace(label); !known[label] {
				return fmt.Errorf("none of its metrics has the label %s", label)
			}
		}
	}
	return nil
}
