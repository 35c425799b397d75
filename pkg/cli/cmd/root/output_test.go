package root

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

const (
	onlyProgress = "it prints only its progress, which --log-as-json makes JSON"
	otherOutput  = "-o has another meaning, as in Dapr's CLI"
	ownFormat    = "its output has a format of its own"
)

// withoutJSON has the reason for each command that does not take -o json as a format.
var withoutJSON = map[string]string{
	"init": onlyProgress, "uninstall": onlyProgress, "upgrade": onlyProgress, "migrate": onlyProgress, "dashboard": onlyProgress,
	"mtls renew-certificate": onlyProgress, "scheduler recover": onlyProgress, "new": onlyProgress, "reset": onlyProgress,
	"deploy": onlyProgress, "undeploy": onlyProgress,
	"mtls export": otherOutput, "scheduler export": otherOutput, "state export": otherOutput, "workflow terminate": otherOutput,
	"search export": otherOutput, "vector export": otherOutput, "binarystore export": otherOutput, "backup": otherOutput, "binarystore get": ownFormat,
	"run": ownFormat, "test init": ownFormat, "mcp": ownFormat, "annotate": ownFormat, "inject": ownFormat,
	"completion bash": ownFormat, "completion fish": ownFormat, "completion powershell": ownFormat, "completion zsh": ownFormat,
}

// statusLines expects that each line of a stream is a JSON object. It returns them without their times.
func statusLines(t *testing.T, stream string) (lines []map[string]any) {
	t.Helper()
	for line := range strings.Lines(stream) {
		var fields map[string]any
		require.NoError(t, json.Unmarshal([]byte(line), &fields), line)
		require.NotEmpty(t, fields["time"], line)
		delete(fields, "time")
		lines = append(lines, fields)
	}
	return lines
}

func TestEveryCommandSpeaksJSON(t *testing.T) {
	t.Parallel()
	streams, _, outBuf, errBuf := iostreams.Test()
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
		path, takesJSON := strings.Fields(cmd.CommandPath())[1:], formatFlag(cmd) != nil
		name := strings.Join(path, " ")
		if !cmd.Hidden && !cmd.HasSubCommands() {
			assert.Equal(t, withoutJSON[name] == "", takesJSON, "%s needs either -o json or a reason", name)
		}
		if withoutJSON[name] == otherOutput {
			return
		}
		// run replaces the command's work with a warning, a result and an error.
		run := func(args ...string) (out string, lines []map[string]any, code int) {
			f := cmdutil.NewFactory(nil, streams)
			root := NewCmdRoot(f)
			called, _, err := root.Find(path)
			require.NoError(t, err)
			called.Flags().VisitAll(func(f *pflag.Flag) { delete(f.Annotations, cobra.BashCompOneRequiredFlag) })
			called.Args, called.PreRunE, called.RunE = cobra.ArbitraryArgs, nil, func(*cobra.Command, []string) error {
				f.Status.Warning("careful")
				fmt.Fprint(streams.Out, "[]")
				return errors.New("broken")
			}
			outBefore, errBefore := len(outBuf.String()), len(errBuf.String())
			code = execute(t.Context(), f, root, append(path, args...))
			return outBuf.String()[outBefore:], statusLines(t, errBuf.String()[errBefore:]), code
		}
		out, lines, code := run("--no-such-flag", "-o", "json")
		require.Len(t, lines, 1, name)
		assert.Equal(t, []any{"", exitWrongUse, 255.0}, []any{out, code, lines[0]["exitCode"]}, name)
		if takesJSON {
			out, lines, code = run("-o", "json")
			assert.Equal(t, []any{"[]", exitFailure}, []any{out, code}, name)
			assert.Equal(t, []map[string]any{{"status": "warning", "msg": "careful"}, {"status": "failure", "msg": "broken", "exitCode": 1.0}}, lines, name)
		}
	}
	visit(NewCmdRoot(cmdutil.NewFactory(nil, streams)))
}

func TestWhichCommandLinesAskForJSON(t *testing.T) {
	for line, want := range map[string]bool{
		"list --wrong -ojson": true, "list --wrong=1 --output=json": true, "list -ko json extra": true, "-o json list --wrong": true, "lsit -o json": true,
		"list --kubernetes=maybe -o json": true, "state get -o json": true, "publish -o json": true, "DAPR_OUTPUT=json list --wrong": true,
		"list --wrong": false, "list --wrong -o yaml": false, "list -o json -o table --wrong": false, "invoke --data -ojson": false,
		"run --wrong -- app -o json": false, "workflow terminate --wrong -o json": false, "test up --wrong": false, "DAPR_OUTPUT=json logs --wrong": false,
	} {
		p, args := newPerson(t), strings.Fields(line)
		if strings.HasPrefix(line, "DAPR_") {
			p.env, args = append(p.env, args[0]), args[1:]
		}
		_, errOut, code := p.run(args...)
		assert.Equal(t, exitWrongUse, code, line)
		assert.Equal(t, want, json.Valid([]byte(errOut)), "%s: %s", line, errOut)
	}
}

func TestErrorsHaveTheSidecarsCode(t *testing.T) {
	p := newPerson(t)
	withSidecar(t, p, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/metadata"):
			io.WriteString(w, `{"components": [{"name": "store", "type": "state.sqlite"}]}`)
		case r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/state/"):
			http.Error(w, `{"errorCode": "ERR_INTERNAL", "message": "another etag"}`, http.StatusConflict)
		case !strings.Contains(r.URL.Path, "/healthz"):
			http.Error(w, `{"errorCode": "ERR_INTERNAL", "message": "it is down"}`, http.StatusInternalServerError)
		}
	})
	require.NoError(t, os.WriteFile(p.layout().CLIConfig(), []byte("colour: red"), 0o600))
	for _, line := range []string{
		"invoke -a shop -m pay", "state get a", "state set a 1", "state set a 1 --etag 2", "publish -a shop -p bus -t orders -d 1",
		"workflow explain a", "workflow run order", "workflow suspend a b", "topics", "actor invoke Cart a add -a shop",
	} {
		out, errOut, code := p.run(strings.Fields(line + " -o json")...)
		assert.Equal(t, []any{"", exitFailure}, []any{out, code}, line)
		lines := statusLines(t, errOut)
		assert.Contains(t, lines[0]["msg"], "colour: no flag", line)
		assert.Equal(t, "ERR_INTERNAL", lines[len(lines)-1]["errorCode"], "%s: %s", line, errOut)
	}
}

func TestChangesOfWorkflowsAsJSON(t *testing.T) {
	p := withWorkflows(t, &workflowHost{
		instances: []workflowapi.Instance{{ID: "a1", Status: "FAILED"}, {ID: "a2", Status: "RUNNING"}}, refusals: map[string]string{"a2": workflowapi.CodeConflict},
	})
	for line, want := range map[string]string{
		"run order":                  `{"instanceID": "new"}`,
		"rerun --all":                `[{"instanceID": "a1", "newInstanceID": "new"}]`,
		"rerun a1 a2":                `[{"instanceID": "a1", "newInstanceID": "new"}]`,
		"resume --all":               `[]`,
		"purge -w nothing --dry-run": `[]`,
	} {
		out, errOut, _ := p.run(strings.Fields("workflow -k " + line + " -o json")...)
		assert.JSONEq(t, want, out, line)
		statusLines(t, errOut)
	}
}

func TestLogsAsJSON(t *testing.T) {
	p := newPerson(t)
	require.NoError(t, os.MkdirAll(p.layout().Logs(), 0o700))
	log := "== DAPR == time=\"2026-01-02T03:00:00Z\" level=warning msg=\"no \\\"bank\\\"\" scope=runtime\n== APP == TypeError: x\n== APP ==   at pay\n"
	require.NoError(t, os.WriteFile(filepath.Join(p.layout().Logs(), "shop_run_20260102030000.log"), []byte(log), 0o600))
	const want = `{"app":"shop","source":"sidecar","time":"2026-01-02T03:00:00Z","level":"warn","message":"no \"bank\"","fields":{"scope":"runtime"}}
{"app":"shop","source":"app","level":"error","message":"TypeError: x"}
{"app":"shop","source":"app","level":"error","message":"  at pay"}
`
	p.in = fmt.Sprintf("{version: 1, apps: [{appID: shop, appDirPath: %q}]}", p.home)
	for _, line := range []string{"logs shop -o json", "logs --run-file - -o json"} {
		out, errOut, _ := p.run(strings.Fields(line)...)
		assert.Equal(t, strings.Split(want, "\n"), strings.Split(out+errOut, "\n"), line)
	}
}

// stopAtLine ends a command that follows, when it prints.
type stopAtLine struct {
	io.Writer
	stop func()
}

func (w stopAtLine) Write(p []byte) (int, error) {
	defer w.stop()
	return w.Writer.Write(p)
}

func TestLogsOfPodsAsJSON(t *testing.T) {
	pod := servicePod("dapr-operator", "pod-1")
	pod.Spec.Containers = []corev1.Container{{Name: "daprd", Args: []string{"--app-id=shop"}}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "daprd", ContainerID: "a"}}
	api := http.NewServeMux()
	list := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(corev1.PodList{Items: []corev1.Pod{*pod}}))
	}
	api.HandleFunc("/api/v1/pods", list)
	api.HandleFunc("/api/v1/namespaces/{namespace}/pods", list)
	api.HandleFunc("/api/v1/namespaces/{namespace}/pods/pod-1/log", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"level":"error",`)
		w.(http.Flusher).Flush()
		io.WriteString(w, `"msg":"a: b"}`)
	})
	server := httptest.NewServer(api)
	defer server.Close()
	config := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil,
		"{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}", server.URL), 0o600))

	const sidecar, service = `"app":"shop","source":"sidecar"`, `"app":"dapr-operator","source":"service"`
	for line, want := range map[string]string{"shop": sidecar, "shop --follow": sidecar, "dapr-operator": service} {
		streams, _, out, errOut := iostreams.Test()
		ctx, stop := context.WithCancel(t.Context())
		streams.Out = stopAtLine{streams.Out, stop}
		f := cmdutil.NewFactory([]string{"KUBECONFIG=" + config}, streams)
		assert.Zero(t, execute(ctx, f, NewCmdRoot(f), strings.Fields("logs -k -o json "+line)), line)
		assert.Equal(t, "{"+want+`,"pod":"pod-1","level":"error","message":"a: b"}`+"\n", out.String()+errOut.String(), line)
	}
}
