//go:build !windows

package join_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// playApp prints a secret and its token, and serves an app whose name and topic are the content of the file "name".
func playApp() error {
	name, err := os.ReadFile("name")
	if err != nil {
		return err
	}
	secret, err := rig.Request(http.DefaultClient, http.MethodGet, "http://localhost:"+os.Getenv("DAPR_HTTP_PORT")+"/v1.0/secrets/vault/PASSWORD", "",
		"Dapr-Api-Token: "+os.Getenv("DAPR_API_TOKEN"))
	if err != nil {
		return err
	}
	fmt.Println(strings.TrimSpace(secret.Body), os.Getenv("APP_API_TOKEN"))
	return http.ListenAndServe("127.0.0.1:"+os.Getenv("APP_PORT"), &app{name: string(name), topics: []string{string(name)}})
}

// playCLI runs the app in the current directory, which is also its runtime directory. sidecars has those to join, as JSON.
func playCLI(sidecars string) error {
	var all []join.Sidecar
	program, err := os.Executable()
	if err := errors.Join(err, json.Unmarshal([]byte(sidecars), &all)); err != nil {
		return err
	}
	c := &target{updates: make(chan []join.Sidecar, 1), conns: make(map[string][]net.Conn)}
	c.updates <- all
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	root, _ := os.Getwd()
	o := runner.RunOptions{
		AppID: "shop", Layout: layout.Layout{Root: root}, Command: []string{program, roleApp}, Watchdog: []string{program, roleWatchdog}, FreeAppPort: true,
	}
	_, err = runner.RunJoined(context.Background(), o, runner.Streams{Out: os.Stdout, Err: os.Stdout, Report: new(joinedRun), Signals: signals},
		join.Options{Target: c, Hello: joinapi.Hello{Name: "one", TakeAll: true}})
	return err
}

func TestStopAndKill(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	sidecars, err := json.Marshal(describe(s.pod(joinapi.ModeDeployed)))
	require.NoError(t, err)
	l := layout.Layout{Root: t.TempDir()}
	require.NoError(t, os.WriteFile(filepath.Join(l.Root, "name"), []byte("local"), 0o600))
	for name, end := range map[string]func(*rig.Process){
		"dapr stop":       func(*rig.Process) { require.NoError(t, apps.Stop(t.Context(), l, sidecarapi.Namespace{}, "shop")) },
		"dapr stop --all": func(*rig.Process) { apps.StopAll(t.Context(), l) },
		"kill -9":         (*rig.Process).Kill,
	} {
		cmd := exec.Command(self(t), roleCLI, string(sidecars))
		cmd.Dir = l.Root
		cli := rig.Run(t, cmd)
		s.awaitWho("", "local")
		var appPID int
		cli.Await("the app is in the registry", func() bool {
			runs, _ := apps.List(join.Layout(l))
			for _, run := range runs {
				appPID = run.AppPID
			}
			return appPID > 0
		})
		end(cli)
		eventually.True(t, func() bool { return !cli.Running() && !process.Alive(appPID) }, "%s ends the command and the app", name)
		s.awaitWho("", "pod")
	}
}

// joinedRun is a run in the background.
type joinedRun struct {
	lockedbuffer.Buffer
	signals chan os.Signal
	ended   chan error
}

func (r *joinedRun) Info(format string, args ...any)    { fmt.Fprintf(r, format+"\n", args...) }
func (r *joinedRun) Success(format string, args ...any) { r.Info(format, args...) }
func (r *joinedRun) Warning(format string, args ...any) { r.Info(format, args...) }
func (r *joinedRun) Failure(format string, args ...any) { r.Info(format, args...) }

func startRun(t *testing.T, c *target, o runner.RunOptions) *joinedRun {
	t.Helper()
	r := &joinedRun{signals: make(chan os.Signal, 1), ended: make(chan error, 1)}
	o.AppID, o.Watchdog = "shop", []string{self(t), roleWatchdog}
	go func() {
		defer close(r.ended)
		code, err := runner.RunJoined(t.Context(), o, runner.Streams{Out: r, Err: r, Report: r, Signals: r.signals},
			join.Options{Target: c, Hello: joinapi.Hello{Name: "one"}})
		if code != 0 || err != nil {
			r.ended <- fmt.Errorf("exit code %d: %w", code, err)
		}
	}()
	t.Cleanup(func() {
		<-r.ended
		t.Log(r.String())
	})
	return r
}

func self(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	require.NoError(t, err)
	return path
}

func TestRunRestartsTheApp(t *testing.T) {
	t.Parallel()
	const up = "You're up and running!"
	s := newSystem(t)
	s.tokens = join.App{APIToken: "for-the-sidecar", AppToken: "for-the-app"}
	holder := s.pod(joinapi.ModeHolder)
	c, l, dir := s.target(holder), layout.Layout{Root: filepath.Join(t.TempDir(), ".dapr")}, t.TempDir()
	name := filepath.Join(dir, "name")
	require.NoError(t, os.WriteFile(name, []byte("first"), 0o600))
	r := startRun(t, c, runner.RunOptions{
		Layout: l, Command: []string{self(t), roleApp}, Dir: dir, FreeAppPort: true, Watch: []string{name}, Env: []string{"APP_API_TOKEN=local"},
	})
	awaitText(t, &r.Buffer, up, 1)
	awaitText(t, &r.Buffer, `== APP == {"PASSWORD":"sesame"} for-the-app`, 1)
	s.awaitWho("", "first")
	listed, err := apps.List(l)
	require.NoError(t, err)
	require.Empty(t, listed, "commands for this machine must not reach the cluster")

	require.NoError(t, os.WriteFile(name, []byte("second"), 0o600))
	awaitText(t, &r.Buffer, up, 2)
	s.awaitWho("", "second")
	eventually.True(t, func() bool {
		return strings.Contains(holder.Call(http.MethodGet, "/v1.0/metadata", "", "Dapr-Api-Token: for-the-sidecar").Body, `"topic":"second"`)
	}, "the holder subscribes to the new topic")

	require.NoError(t, apps.Restart(t.Context(), l, sidecarapi.Namespace{}, "shop"))
	awaitText(t, &r.Buffer, up, 3)

	conn, err := net.Dial("tcp", strings.TrimPrefix(holder.URL, "http://"))
	require.NoError(t, err)
	require.NoError(t, joinapi.End(t.Context(), conn, "for-the-sidecar", "one", "admin@desk"))
	require.NoError(t, rig.Next(t, r.ended))
	require.Contains(t, r.String(), "Left the cluster\nExited App successfully\n")
	require.True(t, c.closed.Load())
	require.NoDirExists(t, l.Bin())
	left, err := apps.List(join.Layout(l))
	require.NoError(t, err)
	require.Empty(t, left)
}

// grpcApp responds with its name, and subscribes to a topic of that name.
type grpcApp struct {
	runtimev1.UnimplementedAppCallbackServer
	name string
}

func (a grpcApp) OnInvoke(context.Context, *commonv1.InvokeRequest) (*commonv1.InvokeResponse, error) {
	return &commonv1.InvokeResponse{Data: &anypb.Any{Value: []byte(a.name)}, ContentType: "text/plain"}, nil
}

func (a grpcApp) ListTopicSubscriptions(context.Context, *emptypb.Empty) (*runtimev1.ListTopicSubscriptionsResponse, error) {
	return &runtimev1.ListTopicSubscriptionsResponse{Subscriptions: []*runtimev1.TopicSubscription{{PubsubName: "bus", Topic: a.name}}}, nil
}

func (a grpcApp) serve(t *testing.T) (port int) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	runtimev1.RegisterAppCallbackServer(server, a)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return l.Addr().(*net.TCPAddr).Port
}

func TestRunWithoutACommand(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	pod := s.machine.Start("shop", rig.Given{
		AppPort: grpcApp{name: "pod"}.serve(t), Args: []string{"--app-protocol", "grpc"}, Resources: s.resources, Env: []string{joinapi.Variable + "=true"},
	})
	pod.WaitFor("/v1.0/healthz")
	o := runner.RunOptions{Layout: layout.Layout{Root: t.TempDir()}, AppPort: grpcApp{name: "local"}.serve(t), AppProtocol: "grpc"}
	r := startRun(t, s.target(pod), o)
	awaitText(t, &r.Buffer, "No events of the topic local in bus come here", 1)
	ports := regexp.MustCompile(`variables: APP_ID=shop DAPR_HTTP_PORT=(\d+) DAPR_GRPC_PORT=\d+ APP_PORT=` + strconv.Itoa(o.AppPort)).FindStringSubmatch(r.String())
	require.Len(t, ports, 2)
	a, err := rig.Request(pod.Client, http.MethodPost, "http://127.0.0.1:"+ports[1]+"/v1.0/invoke/shop/method/who", "")
	require.NoError(t, err)
	a.Is(t, 200, "local")
	s.awaitWho("", "pod")

	require.ErrorContains(t, rig.Next(t, startRun(t, s.target(pod), o).ended), "--session")

	r.signals <- os.Interrupt
	require.NoError(t, rig.Next(t, r.ended))
	require.Equal(t, "pod", s.who("one"))
}
