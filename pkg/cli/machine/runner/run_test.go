//go:build !windows

package runner

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const patience = time.Minute

// waitShown waits until the screen shows the text.
func waitShown(t *testing.T, screen *iostreams.Buffer, text string) {
	t.Helper()
	eventually.True(t, func() bool { return strings.Contains(screen.String(), text) }, "the screen shows %q:\n%s", text, screen)
}

type finished struct {
	code int
	err  error
}

// begin runs an app in the background.
func begin(o RunOptions) (screen *iostreams.Buffer, signals chan os.Signal, done chan finished) {
	screen, signals, done = &iostreams.Buffer{}, make(chan os.Signal, 2), make(chan finished, 1)
	go func() {
		code, err := Run(context.Background(), o, Streams{Out: screen, Err: screen, Report: printer{screen}, Signals: signals})
		done <- finished{code, err}
	}()
	return screen, signals, done
}

func requireNothingLeft(t *testing.T, l layout.Layout) {
	t.Helper()
	left, err := os.ReadDir(l.Instances())
	if !os.IsNotExist(err) {
		require.NoError(t, err)
	}
	require.Empty(t, left)
}

func TestTheAppsExitCodeIsTheRuns(t *testing.T) {
	tests := map[string]struct {
		app  []string
		code int
		says string
	}{
		"success":          {[]string{"exit", "0"}, 0, "success: Exited App successfully"},
		"failure":          {[]string{"exit", "7"}, 7, "failure: The app exited with code 7"},
		"killed":           {[]string{"crash"}, 128 + int(syscall.SIGKILL), "failure: The app exited with code 137"},
		"leaves a child":   {[]string{"leave", "wait"}, 0, "success: Exited App successfully"},
		"leaves a deaf":    {[]string{"leave", "deaf", "wait"}, 0, "success: Exited App successfully"},
		"last line is cut": {[]string{"say", "bye", "exit", "0"}, 0, "== APP == bye"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := testOptions(t.TempDir(), "app", tt.app...)
			screen, _, done := begin(o)
			got := <-done
			require.NoError(t, got.err)
			require.Equal(t, tt.code, got.code, screen)
			require.Contains(t, screen.String(), tt.says)
			require.Contains(t, screen.String(), "success: You're up and running! Both Dapr and your app logs will appear here.")
			require.Contains(t, screen.String(), "== DAPR == sidecar of app")
			requireNothingLeft(t, o.Layout)
			requireGone(t, spawned(screen.String()))
		})
	}
}

func TestASignalEndsTheRun(t *testing.T) {
	const long, enough = 2 * time.Minute, time.Minute // enough shows that nothing waits for a long grace
	tests := map[string]struct {
		appID   string
		app     []string
		signals int
		code    int
		grace   time.Duration
	}{
		"polite app":              {"app", []string{"say", "up", "wait"}, 1, 0, long},
		"deaf app":                {"app", []string{"deaf", "say", "up", "wait"}, 1, 0, time.Second},
		"deaf app, two signals":   {"app", []string{"deaf", "say", "up", "wait"}, 2, 0, long},
		"deaf strayed grandchild": {"app", []string{"say", "up", "spawn", "deaf", "wait"}, 1, 0, time.Second},
		"deaf sidecar":            {"stubborn-sidecar", []string{"say", "up", "sleep"}, 1, 0, time.Second},
		"no app":                  {"app", nil, 1, 0, long},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := testOptions(t.TempDir(), tt.appID, tt.app...)
			o.Grace = tt.grace
			screen, signals, done := begin(o)
			waitShown(t, screen, "You're up and running!")
			if tt.app != nil {
				waitShown(t, screen, "== APP == up")
			}
			if slices.Contains(tt.app, "spawn") || slices.Contains(tt.app, "sleep") {
				waitShown(t, screen, "== APP == asleep")
			}
			asked := time.Now()
			for range tt.signals {
				signals <- syscall.SIGINT
			}
			got := <-done
			require.NoError(t, got.err)
			require.Equal(t, tt.code, got.code, screen)
			require.Less(t, time.Since(asked), enough)
			require.Equal(t, strings.HasPrefix(name, "deaf app"), strings.Contains(screen.String(), "warning: the app was killed"), screen)
			require.Contains(t, screen.String(), "info: terminated signal received: shutting down")
			requireNothingLeft(t, o.Layout)
			requireGone(t, spawned(screen.String()))
		})
	}
}

func TestAKilledSidecarEndsTheApp(t *testing.T) {
	o := testOptions(t.TempDir(), "app", "say", "up", "wait")
	screen, _, done := begin(o)
	waitShown(t, screen, "You're up and running!")
	running, err := apps.List(o.Layout)
	require.NoError(t, err)
	require.Len(t, running, 1)
	require.NoError(t, syscall.Kill(running[0].DaprdPID, syscall.SIGKILL))
	got := <-done
	require.Equal(t, 1, got.code)
	require.ErrorContains(t, got.err, "the sidecar ended unexpectedly (signal: killed)")
	requireNothingLeft(t, o.Layout)
	requireGone(t, []int{running[0].AppPID})
}

func TestABlockedTerminalDoesNotKeepTheApp(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir(), "app", "say", "up", "say", "more", "wait")
	terminal, screen := io.Pipe()
	defer terminal.Close()
	signals, done := make(chan os.Signal, 1), make(chan finished, 1)
	go func() {
		code, err := Run(t.Context(), o, Streams{Out: screen, Err: screen, Report: printer{screen}, Signals: signals})
		done <- finished{code, err}
	}()
	lines := bufio.NewReader(terminal)
	for line := ""; line != "== APP == up\n"; {
		var err error
		line, err = lines.ReadString('\n')
		require.NoError(t, err)
	}
	signals <- syscall.SIGTERM // nobody reads any more, as after Ctrl-S
	select {
	case got := <-done:
		require.Equal(t, finished{}, got)
	case <-time.After(patience):
		t.Error("the run does not end")
	}
	requireNothingLeft(t, o.Layout)
}

// "make clean && make" leaves no program for a while.
func TestAnAppWaitsForItsProgram(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := testOptions(root, "app", "say", "up", "wait")
	program := filepath.Join(root, "program")
	require.NoError(t, os.Symlink(o.Command[0], program))
	o.Command[0], o.Watch = program, []string{program}
	screen, signals, done := begin(o)
	waitShown(t, screen, "== APP == up")
	require.NoError(t, os.Remove(program))
	waitShown(t, screen, "program: no such file or directory")
	waitShown(t, screen, "starts again when a file changes")
	require.NoError(t, os.Symlink(testOptions(root, "app", "exit").Command[0], program))
	require.Eventually(t, func() bool { return strings.Count(screen.String(), "== APP == up") == 2 }, patience, 5*time.Millisecond, screen)
	signals <- syscall.SIGINT
	require.Equal(t, finished{}, <-done)
	requireNothingLeft(t, o.Layout)
}

func TestASidecarThatDiesAtOnceSaysWhy(t *testing.T) {
	o := testOptions(t.TempDir(), "dying", "say", "never")
	screen, _, done := begin(o)
	got := <-done
	require.Equal(t, 1, got.code)
	require.EqualError(t, got.err, `the sidecar ended before it was ready (exit status 1): level=fatal msg="no such driver"`)
	require.NotContains(t, screen.String(), "never")
}

func TestAStartCanBeInterrupted(t *testing.T) {
	o := testOptions(t.TempDir(), "silent", "say", "never")
	screen, signals, done := begin(o)
	waitShown(t, screen, "sidecar of silent")
	signals <- syscall.SIGINT
	got := <-done
	require.NoError(t, got.err)
	require.Equal(t, 130, got.code)
	require.NotContains(t, screen.String(), "never")
	requireNothingLeft(t, o.Layout)
}

func TestListShowsTheRun(t *testing.T) {
	o := testOptions(t.TempDir(), "", "say", "up", "wait")
	o.AppID = ""
	screen, _, done := begin(o)
	waitShown(t, screen, "You're up and running!")
	running, err := apps.List(o.Layout)
	require.NoError(t, err)
	require.Len(t, running, 1)
	i := running[0]
	require.Regexp(t, `^[a-z]+-[a-z]+$`, i.AppID)
	require.Equal(t, os.Getpid(), i.CLIPID)
	require.Equal(t, strings.Join(o.Command, " "), i.Command)
	require.NotZero(t, i.AppPID)
	// A line reaches the merged log last.
	require.Eventually(t, func() bool {
		var log bytes.Buffer
		err := logs.Show(t.Context(), o.Layout, &log, logs.ShowOptions{AppID: i.AppID, Tail: -1})
		return err == nil && strings.HasPrefix(log.String(), "== DAPR == sidecar of "+i.AppID+"\n") && strings.Contains(log.String(), "\n== APP == up\n")
	}, patience, 5*time.Millisecond, screen)
	text, err := os.ReadFile(i.AppLogPath)
	require.NoError(t, err)
	require.Equal(t, "up\n", string(text))
	text, err = os.ReadFile(i.DaprdLogPath)
	require.NoError(t, err)
	require.Contains(t, string(text), "sidecar of "+i.AppID+"\n")

	require.NoError(t, syscall.Kill(i.AppPID, syscall.SIGTERM))
	require.Equal(t, 143, (<-done).code)
}

func TestTheAppsEnvironmentAndInput(t *testing.T) {
	o := testOptions(t.TempDir(), "app", "env", "APP_ID", "env", "DAPR_HTTP_PORT", "echo", "exit", "0")
	r, w, err := os.Pipe()
	require.NoError(t, err)
	_, err = w.WriteString("hello\n")
	require.NoError(t, err)
	screen := &iostreams.Buffer{}
	code, err := Run(t.Context(), o, Streams{In: r, Out: screen, Err: screen, Report: printer{screen}})
	require.NoError(t, err)
	require.Zero(t, code)
	require.Contains(t, screen.String(), "== APP == APP_ID=app\n")
	require.Regexp(t, `== APP == DAPR_HTTP_PORT=\d+\n`, screen)
	require.Contains(t, screen.String(), "== APP == read hello\n")
}

func TestFailedStartLeavesNothing(t *testing.T) {
	root := t.TempDir()
	busy, err := instances.Register(filepath.Join(root, layout.FolderName, "run"), instances.Instance{AppID: "other", PID: 1})
	require.NoError(t, err)
	defer busy.Close()
	tests := map[string]struct {
		change func(*RunOptions)
		err    string
	}{
		"no such command": {func(o *RunOptions) { o.Command = []string{"nod"} }, `the app's command "nod" was not found`},
		"app id":          {func(o *RunOptions) { o.AppID = "a.b" }, `--app-id "a.b" must not contain a dot`},
		"protocol":        {func(o *RunOptions) { o.AppProtocol = "htp" }, `--app-protocol "htp" is not known: did you mean http?`},
		"no resources":    {func(o *RunOptions) { o.ResourcesPaths = []string{"/nowhere"} }, "/nowhere"},
		"ports":           {func(o *RunOptions) { o.HTTPPort, o.GRPCPort = 9, 9 }, "--dapr-http-port and --dapr-grpc-port are both 9"},
		"port":            {func(o *RunOptions) { o.HTTPPort = 70000 }, "--dapr-http-port 70000 is out of range"},
		"size":            {func(o *RunOptions) { o.Sidecar = o.Sidecar.With("max-body-size", "4MiB") }, "--max-body-size"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			o := testOptions(root, "app", "exit", "0")
			tt.change(&o)
			screen := &iostreams.Buffer{}
			code, err := Run(t.Context(), o, Streams{Out: screen, Err: screen, Report: printer{screen}})
			require.Equal(t, 1, code)
			require.ErrorContains(t, err, tt.err)
			require.Empty(t, screen.String())
			require.NoDirExists(t, o.Layout.Logs())
		})
	}
}
