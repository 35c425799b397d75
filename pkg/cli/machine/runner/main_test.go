//go:build !windows

package runner

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// The test's program plays all roles: run under one of these names as its first
// argument it is a watchdog, a sidecar, an app or a CLI.
const (
	roleWatchdog = "__watchdog"
	roleApp      = "__app"
	roleCLI      = "__cli"
)

func TestMain(m *testing.M) {
	role := ""
	if len(os.Args) > 1 {
		role = os.Args[1]
	}
	switch {
	case role == roleWatchdog:
		signal.Ignore(syscall.SIGINT, syscall.SIGTERM)
		exitOn(process.Watch(context.Background(), os.Stdin))
	case role == roleApp:
		playApp(os.Args[2:])
		os.Exit(0)
	case role == roleCLI:
		playCLI(os.Args[2:])
	case strings.HasPrefix(role, "--") && !strings.HasPrefix(role, "--test"):
		exitOn(playSidecar(os.Args[1:]))
	}
	os.Exit(m.Run())
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// playSidecar does of a sidecar what the engine meets: the inherited ports, the
// registry and health. Some app ids make it misbehave.
func playSidecar(args []string) error {
	f := flag.NewFlagSet("daprd", flag.ContinueOnError)
	appID := f.String("app-id", "", "")
	httpPort := f.Int("dapr-http-port", 0, "")
	f.String("app-protocol", "", "")
	f.String("log-level", "", "")
	f.String("resources-path", "", "")
	f.String("app-channel-address", "", "")
	f.Int("app-port", 0, "")
	f.Bool("enable-app-health-check", false, "")
	f.Int("dapr-grpc-port", 0, "")
	f.Int("metrics-port", 0, "")
	f.Int("dapr-graceful-shutdown-seconds", 0, "")
	f.Int("dapr-internal-grpc-port", 0, "")
	f.String("dapr-listen-addresses", "", "")
	f.String("dapr-internal-grpc-listen-address", "", "")
	f.String("metrics-listen-address", "", "")
	if err := f.Parse(args); err != nil {
		return err
	}
	fmt.Println("sidecar of", *appID)
	fmt.Println(`time="now" level=info msg="a detail"`)
	fmt.Println(`time="now" level=warning msg="a problem"`)
	if *appID == "dying" {
		return errors.New("level=fatal msg=\"no such driver\"")
	}
	inherited, err := freeport.Adopt(os.Getenv(freeport.Env))
	if err != nil {
		return err
	}
	l, err := inherited.Listen("http", "127.0.0.1", *httpPort, "")
	if err != nil {
		return err
	}
	reg, err := instances.Register(instances.Folder(instances.RuntimeDir(os.LookupEnv)), instances.Instance{
		AppID: *appID, PID: os.Getpid(), HTTPPort: *httpPort, Started: time.Now(), MetricsEnabled: true,
	})
	if err != nil {
		return err
	}
	if *appID == "silent" { // listens and never responds
		time.Sleep(time.Hour)
	}
	mux := http.NewServeMux()
	opened := time.Now().Add(readyTimeout + time.Second)
	mux.HandleFunc("GET /v1.0/healthz/outbound", func(w http.ResponseWriter, _ *http.Request) {
		if *appID == "slow-store" && time.Now().Before(opened) {
			http.Error(w, `{"message": "dapr outbound is not ready: [component store: starting]"}`, http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
	go http.Serve(l, mux)
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
	if *appID == "stubborn-sidecar" {
		time.Sleep(time.Hour)
	}
	return reg.Close()
}

// playApp is an app that does as its arguments say, one after the other.
func playApp(args []string) {
	for len(args) > 0 {
		verb := args[0]
		args = args[1:]
		switch verb {
		case "say":
			fmt.Println(args[0])
			args = args[1:]
		case "env":
			fmt.Println(args[0] + "=" + os.Getenv(args[0]))
			args = args[1:]
		case "listen":
			l, err := net.Listen("tcp", args[0])
			if err != nil {
				fmt.Println(err)
				os.Exit(1)
			}
			fmt.Println("listening")
			go http.Serve(l, nil)
			args = args[1:]
		case "await":
			for _, err := os.Stat(args[0]); err != nil; _, err = os.Stat(args[0]) {
				time.Sleep(5 * time.Millisecond)
			}
			args = args[1:]
		case "exit":
			code, _ := strconv.Atoi(args[0])
			os.Exit(code)
		case "deaf":
			signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
		case "farewell": // after SIGTERM, it prints more than a pipe holds, and then creates a file
			asked := make(chan os.Signal, 1)
			signal.Notify(asked, syscall.SIGTERM)
			fmt.Println("working")
			<-asked
			for _, output := range []*os.File{os.Stdout, os.Stderr} {
				if _, err := output.Write(make([]byte, 1<<20)); err != nil {
					exitOn(err)
				}
			}
			exitOn(os.WriteFile(args[0], nil, 0o600))
		case "crash":
			p, _ := os.FindProcess(os.Getpid())
			_ = p.Kill()
			time.Sleep(time.Hour)
		case "echo":
			lines := bufio.NewScanner(os.Stdin)
			lines.Scan()
			fmt.Println("read", lines.Text())
		case "spawn":
			// The rest is what the child does.
			spawn(args)
			args = []string{"sleep"}
		case "leave":
			spawn(args)
			args = nil
		case "sleep":
			// Unlike a Go program, these handle no signal. So the kernel decides the exit code when SIGTERM
			// is sent, even if the process gets no CPU time before its grace is over.
			exitOn(syscall.Exec("/bin/sh", []string{"sh", "-c", "echo asleep; exec sleep 3600"}, os.Environ()))
		case "wait":
			time.Sleep(time.Hour)
		}
	}
}

// spawn starts a copy that has gone as far as it can from its parent.
func spawn(args []string) {
	cmd := exec.Command(os.Args[0], append([]string{roleApp}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(3)
	}
	fmt.Println("spawned", cmd.Process.Pid)
}

// playCLI runs an app as the command does: runtime path, app id, the app's
// arguments.
func playCLI(args []string) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	code, err := Run(context.Background(), testOptions(args[0], args[1], args[2:]...), Streams{
		Out: os.Stdout, Err: os.Stderr, Report: printer{os.Stdout}, Signals: signals,
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
	}
	os.Exit(code)
}

func testOptions(root, appID string, app ...string) RunOptions {
	self, err := os.Executable()
	if err != nil {
		panic(err)
	}
	o := RunOptions{
		Layout:   layout.Layout{Root: path.Join(root, layout.FolderName)},
		Daprd:    self,
		Watchdog: []string{self, roleWatchdog},
		Env:      os.Environ(),
		AppID:    appID,
		Grace:    2 * time.Minute, // a process that needs longer is killed, which changes its exit code
	}
	if appID == "silent" || slices.Contains(app, "deaf") { // these use all of it
		o.Grace = time.Second
	}
	if len(app) > 0 {
		o.Command = append([]string{self, roleApp}, app...)
	}
	return o
}

type printer struct{ w io.Writer }

func (p printer) print(format string, args ...any)   { fmt.Fprintf(p.w, format+"\n", args...) }
func (p printer) Info(format string, args ...any)    { p.print("info: "+format, args...) }
func (p printer) Success(format string, args ...any) { p.print("success: "+format, args...) }
func (p printer) Warning(format string, args ...any) { p.print("warning: "+format, args...) }
func (p printer) Failure(format string, args ...any) { p.print("failure: "+format, args...) }
