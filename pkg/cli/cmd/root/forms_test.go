package root

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// exceptions has the reason for each "RULE: COMMAND [FLAG]" that does not have the common form.
var exceptions = map[string]string{
	"app: dapr dashboard --address": "Dapr's CLI has given -a this meaning, and the command names no app",
	"app: dapr migrate --skip-app":  "the command acts on all apps but these, which it names with their namespaces",
	"app: dapr run --terminal":      "it chooses one of the apps of a run file, and --app-id names a single app",
	"app: dapr test calls --from":   "a call has two apps",
	"app: dapr test calls --to":     "a call has two apps",
	"output: dapr backup --output":  "-o names the file, as in the exports",
	"list: dapr list":               "it is the word itself",
	"list: dapr actor reminders":    `"dapr actor list" lists the actors; "dapr jobs list --filter actor" lists reminders`,
	"empty: dapr binarystore list":  `the list is the field "files", beside the token of the next page`,
	"empty: dapr state list":        `the list is the field "keys", beside the token of the next page`,
}

// TestCommonForms checks the rules in docs/reference/cli.md for every command.
func TestCommonForms(t *testing.T) {
	t.Parallel()
	p := withNothingToList(t)
	unused := make(map[string]bool)
	for name := range exceptions {
		unused[name] = true
	}
	applies := func(rule string, what ...string) bool {
		name := rule + ": " + strings.Join(what, " --")
		delete(unused, name)
		return exceptions[name] == ""
	}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		t.Run(path, func(t *testing.T) {
			cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
				if (f.Shorthand == "a" || f.Value.Type() != "bool" && namesApp.MatchString(f.Name+" "+f.Usage)) && applies("app", path, f.Name) {
					checkAppID(t, path, f.Name)
				}
				if f.Value.Type() != "bool" && takesTime.MatchString(f.Name+" "+f.Value.Type()+" "+f.Usage) && applies("time", path, f.Name) {
					checkDurations(t, path, f.Name)
				}
				if f.Name == "limit" {
					checkLimit(t, p, cmd)
				}
				if (f.Shorthand == "o" || f.Name == "output") && applies("output", path, f.Name) {
					checkOutput(t, path, f)
				}
			})
			if cmd.Name() == "list" {
				checkEmptyList(t, p, path, applies("empty", path))
			}
			lists := strings.HasPrefix(cmd.Short, "List") || cmd.Flags().Lookup("limit") != nil && cmd.Parent() == cmd.Root()
			if lists && (cmd.Name() != "list" || cmd.Parent() == cmd.Root()) && applies("list", path) {
				assert.True(t, slices.ContainsFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == "list" }), "no subcommand list")
			}
			if cmd.Parent() == cmd.Root() && !cmd.Hidden && cmd.Name() != "completion" {
				assert.NotEmpty(t, cmd.GroupID, "the help has no group for it")
			}
		})
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	streams, _, _, _ := iostreams.Test()
	visit(NewCmdRoot(cmdutil.NewFactory(nil, streams)))
	assert.Empty(t, unused, "these exceptions are not needed")

	help, _, _ := p.run("--help")
	require.Regexp(t, `\A[^:]*\nUsage:\n(  .*\n)+\nExamples:\n(  .*\n|\n)+Get started:\n  init .*\n  new .*\n  run `, help)
}

// These find a flag by its name, which comes first, or by its help.
var (
	namesApp  = regexp.MustCompile(`^(\S*app(-id)? |\S+ (ID of (the|an) app|The app|App whose|Only .* (of|to) this app))`)
	takesTime = regexp.MustCompile(`^\S*(timeout|delay|interval|period|ttl|-age|-than|-time|until|since|seconds) |(?i:\b(duration|(milli)?seconds|minutes|hours|days|timeout)\b)`)
)

// parse reads a command line, and returns its command without running it.
func parse(t *testing.T, env []string, line string) (cmd *cobra.Command, errOut string, code int) {
	t.Helper()
	streams, _, _, errBuf := iostreams.Test()
	f := cmdutil.NewFactory(env, streams)
	root, args := NewCmdRoot(f), strings.Fields(line)[1:]
	var disarm func(c *cobra.Command)
	disarm = func(c *cobra.Command) {
		c.Args, c.PreRunE, c.RunE = cobra.ArbitraryArgs, nil, func(*cobra.Command, []string) error { return nil }
		c.PreRun = func(called *cobra.Command, _ []string) {
			cmd = called
			called.Flags().VisitAll(func(f *pflag.Flag) { delete(f.Annotations, cobra.BashCompOneRequiredFlag) })
		}
		for _, sub := range c.Commands() {
			disarm(sub)
		}
	}
	disarm(root)
	code = execute(t.Context(), f, root, args)
	return cmd, errBuf.String(), code
}

func checkAppID(t *testing.T, path, name string) {
	t.Helper()
	for _, form := range []string{"--app-id", "-a"} {
		cmd, errOut, code := parse(t, nil, path+" "+form+" shop")
		require.Zero(t, code, errOut)
		assert.Equal(t, "shop", cmd.Flags().Lookup(name).Value.String(), "%s sets --%s", form, name)
	}
}

func checkDurations(t *testing.T, path, name string) {
	t.Helper()
	for _, d := range []string{"30s", "1d12h", "1w"} {
		_, errOut, code := parse(t, nil, path+" --"+name+" "+d)
		assert.Zero(t, code, errOut)
	}
}

func checkLimit(t *testing.T, p *person, cmd *cobra.Command) {
	t.Helper()
	assert.Regexp(t, `\b0 (for|lists) all`, cmd.Flags().Lookup("limit").Usage)
	line := strings.Fields(cmd.CommandPath())[1:]
	if cmd.ValidateArgs(nil) != nil {
		line = append(line, "name")
	}
	assert.Contains(t, p.types(append(line, "--limit=-1")...), "❌  --limit", "the test reaches the check of the limit")
	assert.NotContains(t, p.types(append(line, "--limit=0")...), "❌  --limit")
}

// checkOutput expects that -o json is either a format or a warning.
func checkOutput(t *testing.T, path string, f *pflag.Flag) {
	t.Helper()
	assert.Equal(t, "o", f.Shorthand)
	_, _, refused := parse(t, nil, path+" -o anything")
	_, errOut, code := parse(t, nil, path+" -o json")
	assert.Zero(t, code, errOut)
	assert.Equal(t, refused == 0, strings.Contains(errOut, "-o is not an output format"), errOut)
	if strings.HasPrefix(f.Usage, "Output format") && f.DefValue != "json" {
		assert.NotRegexp(t, "list|short|text", f.Usage, "the help has one name for a table")
		for _, name := range []string{"table", "list", "short", "text"} {
			cmd, errOut, code := parse(t, nil, path+" -o "+name)
			require.Zero(t, code, errOut)
			assert.Contains(t, []string{"", "table"}, cmd.Flag("output").Value.String())
		}
	}
}

func checkEmptyList(t *testing.T, p *person, path string, isArray bool) {
	t.Helper()
	line := strings.Fields(path)[1:]
	switch line[0] {
	case "scheduler", "jobs":
		line = append(line, "-k")
	case "configurations":
		p, line = newPerson(t), append(line, "-k")
		p.cluster = fakeCluster(nil, nil)
	case "list":
		p = newPerson(t)
	case "secrets":
		p = newPerson(t)
		line = append(line, emptyEnvironment(t)...)
	}
	p.terminal = true
	defer func() { p.terminal = false }()
	assert.NotRegexp(t, `❌|exit code`, p.types(line...))
	out, errOut, code := p.run(append(line, "-o", "json")...)
	assert.Zero(t, code, errOut)
	if isArray {
		assert.JSONEq(t, "[]", out)
	} else {
		assert.Contains(t, out, ": []")
	}
}

// withNothingToList returns a person who has an app without any data, and a cluster with a scheduler without jobs.
func withNothingToList(t *testing.T) *person {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	schedulerapi.RegisterAdmin(server, oneJob{}) // in another namespace
	go server.Serve(l)
	t.Cleanup(server.Stop)
	p := withPods(t, map[string]string{"scheduler:50007": l.Addr().String()},
		servicePod("dapr-operator", "operator"), servicePod("dapr-scheduler-server", "scheduler"))
	withSidecar(t, p, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/metadata") {
			io.WriteString(w, `{"components": [{"name": "store", "type": "state.sqlite"}, {"name": "texts", "type": "search.sqlite"},
				{"name": "vectors", "type": "vector.sqlite"}, {"name": "files", "type": "binarystore.localstorage"}]}`)
		} else {
			io.WriteString(w, "{}")
		}
	})
	return p
}

func withSidecar(t *testing.T, p *person, response http.HandlerFunc) {
	t.Helper()
	sidecar := httptest.NewServer(response)
	t.Cleanup(sidecar.Close)
	app, err := instances.Register(p.layout().Instances(), instances.Instance{AppID: "shop", PID: 1, HTTPPort: sidecar.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	t.Cleanup(func() { app.Close() })
}

func TestOldAndCommonFormsMeanTheSame(t *testing.T) {
	env := []string{"DAPR_APP_ID=other", "DAPR_PUBLISH_APP_ID=other", "DAPR_TIMEOUT=2m"}
	for _, tt := range []struct{ line, flag, want string }{
		{"dapr init --timeout 90", "timeout", "90"},
		{"dapr init --timeout 1d12h", "timeout", "129600"},
		{"dapr restart", "timeout", "120"},
		{"dapr test quiet --timeout 90", "timeout", "1m30s"},
		{"dapr run --app-health-probe-timeout 250", "app-health-probe-timeout", "250"},
		{"dapr run --app-health-probe-timeout 2s", "app-health-probe-timeout", "2000"},
		{"dapr annotate --liveness-probe-delay -1", "liveness-probe-delay", "-1"},
		{"dapr mtls renew-certificate --valid-until 2", "valid-until", "48h0m0s"},
		{"dapr state set --ttl 1w", "ttl", "168h0m0s"},
		{"dapr publish -a shop", "publish-app-id", "shop"},
		{"dapr trace", "app", ""},
		{"dapr jobs", "app-id", ""},
		{"dapr components -kn list", "name", "list"},
		{"dapr components -ojson list", "output", "json"},
	} {
		cmd, errOut, code := parse(t, env, tt.line)
		require.Zero(t, code, "%s: %s", tt.line, errOut)
		assert.Equal(t, tt.want, cmd.Flags().Lookup(tt.flag).Value.String(), tt.line)
	}
	for line, want := range map[string]string{
		"dapr init --timeout 1500ms":               "must be a whole number of seconds",
		"dapr annotate --liveness-probe-delay -1s": "must not be negative",
		"dapr state set --ttl 60":                  "must be a duration such as 30s, 1d12h or 1w\n",
	} {
		_, errOut, code := parse(t, nil, line)
		assert.Equal(t, exitWrongUse, code)
		assert.Contains(t, errOut, want)
	}
}

func TestPeekWithoutALimitReadsAllPages(t *testing.T) {
	p := newPerson(t)
	withSidecar(t, p, func(w http.ResponseWriter, r *http.Request) {
		if after := r.FormValue("after"); strings.HasSuffix(r.URL.Path, "/events") {
			fmt.Fprintf(w, `{"events": [{"id": "e%s"}], "next": %q}`, after, map[string]string{"": "1", "1": "2"}[after])
		} else {
			io.WriteString(w, `{"subscriptions": [{"pubsub": "bus", "topic": "orders"}], "brokers": [{"name": "bus"}]}`)
		}
	})
	out, errOut, code := p.run("topics", "peek", "orders", "--limit", "0", "-o", "json")
	require.Zero(t, code, errOut)
	require.Regexp(t, `(?s)"id": "e".*"id": "e1".*"id": "e2"`, out)
	require.NotContains(t, out, `"next"`)
}

func TestListsMayHaveSeveralLines(t *testing.T) {
	for _, c := range []struct{ line, flag, variable string }{
		{"dapr doctor", "sidecars", "DAPR_SIDECARS"},
		{"dapr run", "resources-path", "DAPR_RESOURCES_PATH"},
		{"dapr test", "mock", "DAPR_MOCK"},
	} {
		cmd, errOut, _ := parse(t, []string{c.variable + "=localhost:1,\r\n localhost:2\n"}, c.line)
		require.NotNil(t, cmd, errOut)
		assert.Equal(t, []string{"localhost:1", "localhost:2"}, cmd.Flags().Lookup(c.flag).Value.(pflag.SliceValue).GetSlice(), c.variable)
	}
}
