package testworld

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestPortWarnings(t *testing.T) {
	command := []string{"app"}
	for name, tt := range map[string]struct {
		app     runner.RunOptions
		running []instances.Instance
		o       Options
		want    string
	}{
		"nothing":                  {app: runner.RunOptions{AppPort: 3000, Command: command, Env: []string{"PORT=3000", "TIMEOUT=3500", "DB=localhost:5432", "PORT2=0"}}},
		"removed variables":        {app: runner.RunOptions{Env: []string{"DAPR_HTTP_PORT=3500", "DAPR_GRPC_ENDPOINT=localhost:50001", "DAPR_CLIENT_HTTPPORT=3500"}}},
		"overwritten variable":     {app: runner.RunOptions{Env: []string{"URL=localhost:3500", "URL=none"}}},
		"sidecar on a free port":   {running: []instances.Instance{{AppID: "dev", HTTPPort: 41000}}},
		"kept port of an app":      {app: runner.RunOptions{AppPort: 3000, Command: command, Env: []string{"URL=localhost:3000"}}, o: Options{FixedAppPorts: true}},
		"fixed gRPC port":          {app: runner.RunOptions{GRPCPort: 50002}, want: "its daprGRPCPort 50002"},
		"fixed port that is taken": {app: runner.RunOptions{HTTPPort: 3500}, running: []instances.Instance{{HTTPPort: 3500}}, want: "its daprHTTPPort 3500"},
		"sidecar on a usual port":  {running: []instances.Instance{{AppID: "dev", GRPCPort: 50001}}, want: "a sidecar of dev runs outside the test on port 50001"},
		"number in a variable":     {app: runner.RunOptions{Env: []string{"SIDECAR_PORT=3500"}}, want: "SIDECAR_PORT has the port 3500"},
		"moved port of an app":     {app: runner.RunOptions{AppPort: 3000, Command: command, Env: []string{"URL=http://[::1]:3000/a"}}, want: "URL has the port 3000"},
	} {
		t.Run(name, func(t *testing.T) {
			got := portWarnings([]runner.RunOptions{tt.app}, tt.running, &tt.o)
			if tt.want == "" {
				assert.Empty(t, got)
				return
			}
			require.Len(t, got, 1)
			assert.Contains(t, got[0], tt.want)
		})
	}
}

func TestRealParts(t *testing.T) {
	tools, bank := new(resource.MCPServer), new(resource.HTTPEndpoint)
	tools.Kind, tools.Metadata.Name = resource.KindMCPServer, "tools"
	bank.Kind, bank.Metadata.Name = resource.KindHTTPEndpoint, "bank"
	r := &resources{byApp: map[string][]resource.Resource{"shop": {tools, bank}}}
	shop := &runner.RunOptions{AppID: "shop", AppChannelAddress: "shop.example", Env: []string{"OTEL_EXPORTER_OTLP_ENDPOINT=collector.example"}}

	assert.Equal(t, []string{
		"tools (MCPServer)", "bank (HTTPEndpoint)", "shop (app at shop.example)", "OTEL_EXPORTER_OTLP_ENDPOINT (telemetry of the apps themselves)",
	}, r.realParts(shop, &Options{Real: []string{"tools", "bank"}}))
	assert.Equal(t, []string{"tools (MCPServer)"}, r.realParts(shop, &Options{Mock: []string{"shop"}, Real: []string{"tools"}}))

	debugged := &runner.RunOptions{AppID: "mail", AppPort: 3000}
	assert.Equal(t, []string{"mail (app on port 3000)"}, r.realParts(debugged, &Options{}))
	assert.Empty(t, r.realParts(debugged, &Options{AppID: "mail"}), "the command is this app")
}
