package run

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

func TestFlags(t *testing.T) {
	defaults := runner.RunOptions{
		AppPort: -1, AppProtocol: "http", AppChannelAddress: "127.0.0.1",
		HTTPPort: -1, GRPCPort: -1, InternalGRPCPort: -1, MetricsPort: -1, ProfilePort: -1,
		Sidecar: sidecaroption.Texts{"app-max-concurrency": "-1", "max-body-size": "4Mi", "read-buffer-size": "4Ki"}, LogLevel: "info",
		Command: []string{}, Env: []string{"A=1"},
	}
	tests := map[string]struct {
		args     []string
		want     func(*runner.RunOptions)
		warnings []string
	}{
		"none": {nil, func(*runner.RunOptions) {}, nil},
		"the app's own flags come after --": {
			[]string{"-a", "shop", "-p", "3000", "--", "node", "app.js", "-p", "1"},
			func(o *runner.RunOptions) {
				o.AppID, o.AppPort, o.Command = "shop", 3000, []string{"node", "app.js", "-p", "1"}
			},
			nil,
		},
		"shorthands": {
			[]string{"-H", "1", "-G", "2", "-I", "3", "-M", "4", "-P", "grpc", "-c", "c.yaml", "-u", "s"},
			func(o *runner.RunOptions) {
				o.HTTPPort, o.GRPCPort, o.InternalGRPCPort, o.MetricsPort = 1, 2, 3, 4
				o.AppProtocol, o.Config, o.UnixDomainSocket = "grpc", "c.yaml", "s"
			},
			nil,
		},
		"directories of resources, repeated and listed": {
			[]string{"--resources-path", "a,b", "--resources-path", "c"},
			func(o *runner.RunOptions) { o.ResourcesPaths = []string{"a", "b", "c"} },
			nil,
		},
		"the old name of it": {
			[]string{"-d", "old"},
			func(o *runner.RunOptions) { o.ResourcesPaths = []string{"old"} },
			[]string{"--components-path is deprecated: use --resources-path"},
		},
		"the old name gives way": {
			[]string{"-d", "old", "--resources-path", "new"},
			func(o *runner.RunOptions) { o.ResourcesPaths = []string{"new"} },
			[]string{"--components-path is deprecated: use --resources-path"},
		},
		"an empty address turns a service off": {
			[]string{"--placement-host-address", "", "--scheduler-host-address", "s"},
			func(o *runner.RunOptions) { o.NoPlacement, o.SchedulerHostAddress = true, "s" },
			nil,
		},
		"TLS to the app": {
			[]string{"--app-ssl"},
			func(o *runner.RunOptions) { o.AppSSL = true },
			[]string{"--app-ssl is deprecated: use --app-protocol https or grpcs"},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			streams, _, _, _ := iostreams.Test()
			var got *runOptions
			cmd := newCmd(cmdutil.NewFactory(cmdutil.Env{"A=1"}, streams), func(_ context.Context, o *runOptions) error {
				got = o
				return nil
			})
			cmd.SetArgs(append([]string{}, tt.args...))
			require.NoError(t, cmd.ExecuteContext(t.Context()))
			want := defaults
			tt.want(&want)
			require.Equal(t, want, got.run)
			require.Equal(t, tt.warnings, got.warnings)
		})
	}
}
