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

	"github.com/hyperdapr/dapr/test/programs"
	"github.com/hyperdapr/dapr/test/signals"
)

// bin is the folder of the programs under test. It lacks daprd-all, whose size would slow down every story.
var bin string

func TestMain(m *testing.M) {
	flag.Parse()
	// The stories wait more than they work, so more of them run at once than the
	// machine has processors.
	if err := flag.Set("test.parallel", "8"); err != nil {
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
	if bin, err = programs.Build("../..", "./cmd/dapr", "./cmd/daprd", "./cmd/controlplane", "./test/e2e/testapp"); err != nil {
		fmt.Println(err)
		return 1
	}
	return m.Run()
}

func TestStories(t *testing.T) {
	races := programs.WatchRaces(t)
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, races)
			return emptyHome(env)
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
			"broker":      broker,
			"alldrivers":  allDrivers,
		},
	})
}

// allDrivers puts programs into PATH that have daprd-all beside them.
func allDrivers(ts *testscript.TestScript, _ bool, _ []string) {
	folder, err := programs.Build("../..", "./cmd/dapr", "./cmd/daprd", "./cmd/daprd-all", "./cmd/controlplane")
	ts.Check(err)
	ts.Setenv("PATH", folder+string(filepath.ListSeparator)+ts.Getenv("PATH"))
}

const grace = "DAPR_GRACE_PERIOD"

func emptyHome(env *testscript.Env) error {
	home := filepath.Join(env.WorkDir, "home")
	env.Setenv("HOME", home)
	// A stall must not get a polite app killed. Stories with deaf apps set a shorter time, and those that must not
	// wait one that is longer than patience.
	env.Setenv(grace, "40s")
	env.Setenv("PATH", bin+string(filepath.ListSeparator)+env.Getenv("PATH"))
	env.Values[homeKey{}] = home
	env.Values[terminalKey{}] = make(map[string]*terminal)
	// Whatever a failed script leaves must not outlive it.
	env.Defer(func() {
		for _, pid := range processesOf(home) {
			if p, err := os.FindProcess(pid); err == nil {
				_ = p.Kill()
			}
		}
	})
	return os.Mkdir(home, 0o755)
}
