package main

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

var (
	projectApps    = flag.Int("apps", 20, "the number of apps in the Stop and Idle benchmarks")
	otherProcesses = flag.Int("other-processes", 1000, "how many unrelated processes the second row of the Stop benchmark adds to the machine")
)

const (
	// idleAfter is longer than the checks that a sidecar makes once after its start.
	idleAfter = 12 * time.Second
	// emptyAppArgument makes this executable an app that listens and has no routes.
	emptyAppArgument = "-empty-app"
)

// BenchmarkStop compares the CPU time that "dapr run" needs to stop a project with that of the previous release. The
// builds take turns.
func BenchmarkStop(b *testing.B) {
	withBothBuilds(b, func(ctx context.Context, runs [2]*bench) {
		projects := [2]*project{newProject(ctx, b, runs[0], false), newProject(ctx, b, runs[1], false)}
		for _, row := range []struct{ others, rounds int }{{0, 3}, {*otherProcesses, 1}} {
			b.Run(fmt.Sprintf("others=%d", row.others), func(b *testing.B) {
				addProcesses(b, row.others)
				var cpu [2][]time.Duration
				for round := range row.rounds {
					for _, i := range []int{round % 2, 1 - round%2} {
						projects[i].start(ctx, b)
						cpu[i] = append(cpu[i], projects[i].stop(b))
					}
				}
				current, previous := millis(median(cpu[0])), millis(median(cpu[1]))
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(current, "ms-CPU")
				b.ReportMetric(previous, "ms-CPU-previous")
				b.ReportMetric(current/previous, "times(goal:≤0.1)")
			})
		}
	})
}

// BenchmarkIdle measures the share of a core that the CLI, the sidecars and the local service of an idle project use.
// The projects of both builds run at the same time.
func BenchmarkIdle(b *testing.B) {
	for _, withPorts := range []bool{false, true} {
		b.Run(fmt.Sprintf("ports=%t", withPorts), func(b *testing.B) {
			withBothBuilds(b, func(ctx context.Context, runs [2]*bench) {
				var projects [2]*project
				for i, run := range runs {
					projects[i] = newProject(ctx, b, run, withPorts)
					projects[i].start(ctx, b)
					defer projects[i].stop(b)
				}
				backoff.Sleep(ctx, idleAfter)
				before := [2]map[string]time.Duration{projects[0].cpuByProgram(b), projects[1].cpuByProgram(b)}
				backoff.Sleep(ctx, *sideDuration)
				for i, suffix := range []string{"", "-previous"} {
					total := 0.0
					for program, after := range projects[i].cpuByProgram(b) {
						percent := 100 * (after - before[i][program]).Seconds() / sideDuration.Seconds()
						b.ReportMetric(percent, "%-"+program+suffix)
						total += percent
					}
					b.ReportMetric(total, []string{"%-of-a-core(goal:≤2)", "%-of-a-core-previous"}[i])
				}
			})
		})
	}
}

// project is a run file of apps that do nothing, with the components of "dapr init".
type project struct {
	cli, home string
	// running and output are those of the last start.
	running *exec.Cmd
	output  io.Reader
}

func newProject(ctx context.Context, b *testing.B, run *bench, withPorts bool) *project {
	b.Helper()
	cli, err := filepath.Abs(filepath.Join(filepath.Dir(run.daprd), "dapr"))
	require.NoError(b, err)
	require.FileExists(b, cli, `run "make build" and ".ci/deps previous-cli" first, and set -previous`)
	p := &project{cli: cli, home: run.home}
	self, err := os.Executable()
	require.NoError(b, err)
	ports, err := freePorts(*projectApps)
	require.NoError(b, err)
	file := []byte("version: 1\napps:\n")
	for i, port := range ports {
		app := `command: [sleep, "3600"]`
		if withPorts {
			app = fmt.Sprintf("appPort: %s, command: [%q, %q]", port, self, emptyAppArgument)
		}
		file = fmt.Appendf(file, "  - {appID: app%d, appDirPath: ., %s}\n", i, app)
	}
	require.NoError(b, os.WriteFile(filepath.Join(p.home, "dapr.yaml"), file, 0o600))
	out, err := p.dapr(ctx, "init").CombinedOutput()
	require.NoError(b, err, "%s", out)
	run.running.Go(func() {
		<-ctx.Done()
		_ = p.dapr(context.WithoutCancel(ctx), "uninstall").Run() // it ends the local service
	})
	return p
}

func (p *project) dapr(ctx context.Context, args ...string) *exec.Cmd {
	cmd := command(ctx, p.cli, args...)
	cmd.Dir = p.home
	cmd.Env = append(os.Environ(), p.variable())
	return cmd
}

// variable is in the environment of all processes of the project, and of no other.
func (p *project) variable() string { return "HOME=" + p.home }

// start returns when all apps are up.
func (p *project) start(ctx context.Context, b *testing.B) {
	b.Helper()
	p.running = p.dapr(ctx, "run", "-f", ".")
	output, err := p.running.StdoutPipe()
	require.NoError(b, err)
	p.output = output
	p.running.Stderr = p.running.Stdout
	require.NoError(b, p.running.Start())
	var lines []string
	for scanner := bufio.NewScanner(output); scanner.Scan(); {
		if strings.Contains(scanner.Text(), "You're up and running") {
			return
		}
		lines = append(lines, scanner.Text())
	}
	b.Fatalf("the project has not started:\n%s", strings.Join(lines, "\n"))
}

// stop returns the CPU time that the CLI has needed, without that of its children.
func (p *project) stop(b *testing.B) time.Duration {
	b.Helper()
	pid := p.running.Process.Pid
	before, err := cpuTicks(pid)
	require.NoError(b, err)
	require.NoError(b, p.running.Process.Signal(syscall.SIGTERM))
	out, err := io.ReadAll(p.output)
	require.NoError(b, err)
	after, err := cpuTicks(pid) // the process has exited, but stays in /proc until Wait
	require.NoError(b, err)
	require.NoError(b, p.running.Wait(), "%s", out)
	return after - before
}

// cpuByProgram returns the CPU time that the project's processes have used so far, without that of the apps.
func (p *project) cpuByProgram(b *testing.B) map[string]time.Duration {
	b.Helper()
	used := map[string]time.Duration{"dapr": 0, "daprd": 0, "controlplane": 0}
	dirs, err := filepath.Glob("/proc/[0-9]*")
	require.NoError(b, err)
	for _, dir := range dirs {
		// Other processes may have ended, or belong to other users.
		env, _ := os.ReadFile(filepath.Join(dir, "environ"))
		executable, _ := os.Readlink(filepath.Join(dir, "exe"))
		program := filepath.Base(executable)
		if _, isOurs := used[program]; !isOurs || !bytes.Contains(env, []byte(p.variable()+"\x00")) {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(dir))
		require.NoError(b, err)
		cpu, err := cpuTime(pid)
		require.NoError(b, err)
		used[program] += cpu
	}
	return used
}

// addProcesses starts processes that sleep until the end of the benchmark.
func addProcesses(b *testing.B, n int) {
	b.Helper()
	for range n {
		cmd := command(b.Context(), "sleep", "3600")
		require.NoError(b, cmd.Start())
		b.Cleanup(func() { _ = cmd.Wait() }) // the context has ended it
	}
}

func serveEmptyApp() error {
	return http.ListenAndServe("127.0.0.1:"+os.Getenv("APP_PORT"), http.NotFoundHandler())
}
