//go:build linux

// Package e2e tells user stories: each script in testdata runs the real
// programs in an empty home, and most end by showing that nothing is left.
package e2e

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/programs"
	"github.com/hyperdapr/dapr/test/helpers/signals"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// bin is the directory of the programs under test. It has launchers in place of those that dapr installs, and lacks daprd-all.
var bin string

// usualPrograms are the packages of the programs in bin.
var usualPrograms = []string{"./cmd/dapr", "./cmd/daprd", "./cmd/controlplane", "./test/e2e/testapp"}

func TestMain(m *testing.M) {
	flag.Parse()
	// The stories also wait, so more of them run at once than a small machine has processors. Linux shares the
	// CPU equally between sessions, so with many more, their daemons would starve the other suites.
	if err := flag.Set("test.parallel", "5"); err != nil {
		panic(err)
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if testing.Short() {
		fmt.Println("the user stories are not short")
		return 0
	}
	signals.RestoreDefaults()
	var err error
	if bin, err = programs.BuildWithLaunchers("../..", usualPrograms...); err != nil {
		fmt.Println(err)
		return 1
	}
	return m.Run()
}

// mainStories are the scripts that "make test" runs without FULL=1: one for each thing that most users do.
var mainStories = []string{
	"run", "run-file", "stop", "ctrl-c", "kill-daprd", "logs", "lint",
	"state", "invoke", "publish", "events", "actor", "jobs", "workflow", "trace", "test-commands",
}

func stories(t *testing.T) (files []string) {
	t.Helper()
	if !tier.Core() {
		files, err := filepath.Glob(filepath.Join("testdata", "*.txtar"))
		require.NoError(t, err)
		return files
	}
	for _, name := range mainStories {
		files = append(files, filepath.Join("testdata", name+".txtar"))
	}
	return files
}

func TestMainStoriesExist(t *testing.T) {
	for _, name := range mainStories {
		require.FileExists(t, filepath.Join("testdata", name+".txtar"))
	}
}

func TestStories(t *testing.T) {
	races := programs.WatchRaces(t)
	testscript.Run(t, testscript.Params{
		Files: stories(t),
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, races, lessGC)
			return emptyHome(env)
		},
		Condition: func(name string) (bool, error) {
			if name != "secondtier" {
				return false, fmt.Errorf("unknown condition %q", name)
			}
			return !tier.SecondSkipped(), nil
		},
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"up":          up,
			"signal":      signal,
			"exits":       exits,
			"nothingleft": nothingLeft,
			"freeport":    freePort,
			"terminal":    openTerminal,
			"screen":      screen,
			"noscreen":    noScreen,
			"type":        typeText,
			"hangup":      hangUp,
			"eventually":  repeatCommand,
			"mcpstart":    startMCP,
			"mcp":         callMCP,
			"mcpstop":     stopMCP,
			"broker":      broker,
			"alldrivers":  useInstallable("./cmd/dapr", "./cmd/daprd", "./cmd/daprd-all", "./cmd/controlplane"),
			"installable": useInstallable(usualPrograms...),
		},
	})
}

// useInstallable returns a command that puts a directory without launchers into PATH, so that dapr installs the real programs.
func useInstallable(packages ...string) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, _ bool, _ []string) {
		dir, err := programs.Build("../..", packages...)
		ts.Check(err)
		ts.Setenv("GOGC", "") // see lessGC
		ts.Setenv("PATH", dir+string(filepath.ListSeparator)+ts.Getenv("PATH"))
	}
}

// lessGC saves a fifth of the CPU time of each short command. The launchers keep it from daprd and controlplane, and
// test/docs runs dapr without it.
const lessGC = "GOGC=800"

const grace = "DAPR_GRACE_PERIOD"

func emptyHome(env *testscript.Env) error {
	home := filepath.Join(env.WorkDir, "home")
	env.Setenv("HOME", home)
	// A stall must not get a polite app killed. Stories with deaf apps set a shorter time, and those that must not
	// wait one that is longer than patience.
	env.Setenv(grace, "40s")
	env.Setenv("PATH", bin+string(filepath.ListSeparator)+env.Getenv("PATH"))
	env.Values[homeKey{}] = home
	env.Values[mcpKey{}] = new(mcpClient)
	env.Values[terminalKey{}] = make(map[string]*terminal)
	// Whatever a failed script leaves must not outlive it.
	env.Defer(func() { killProcessesOf(home) })
	return os.Mkdir(home, 0o755)
}

func killProcessesOf(home string) {
	for _, pid := range processesOf(home) {
		if p, err := os.FindProcess(pid); err == nil {
			_ = p.Kill()
		}
	}
}
