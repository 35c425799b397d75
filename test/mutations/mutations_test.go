package mutations

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	chosen    = flag.String("bugs", "", "plant the bugs whose names match this regular expression; without it, none")
	firstSeed = flag.Uint64("seed", 1, "the seed of the first history")
	histories = flag.Int("histories", 300, "the number of histories within which the simulation must find a bug")
	control   = flag.Bool("control", true, "first run those histories without a bug, and require that they pass")
)

const root = "../.."

// bug replaces a text that occurs once in a file below pkg/. In the new text, BUG is a boolean expression that is true
// only while this bug is planted. So one build has all bugs, and the variable PLANTED_BUG chooses one.
type bug struct {
	name, file string
	old, new   string
	// flags narrow the histories, for a bug that only a rare combination of features shows.
	flags []string
}

func allBugs() []bug {
	return slices.Concat(workflowBugs, rerunBugs, recoveryBugs, noWorkerBugs, releaseBugs, stopBugs, failedStepBugs, handlerBugs, routeBugs, deliveryBugs, encryptionBugs, keyBugs, sharingBugs, runningBugs, overloadBugs)
}

// switchFile is added to each package with a bug. Its argument is the name of the package.
const switchFile = "package %s\n\nimport \"os\"\n\nvar plantedBug = os.Getenv(\"PLANTED_BUG\")\n"

var packageClause = regexp.MustCompile(`(?m)^package (\w+)`)

// plant returns the contents of all changed and added files, by their absolute paths.
func plant(t *testing.T, bugs []bug) map[string]string {
	t.Helper()
	files := map[string]string{}
	for _, b := range bugs {
		path, err := filepath.Abs(filepath.Join(root, "pkg", b.file))
		require.NoError(t, err)
		if files[path] == "" {
			source, err := os.ReadFile(path)
			require.NoError(t, err, "the bug %q", b.name)
			files[path] = string(source)
		}
		source := files[path]
		require.Equal(t, 1, strings.Count(source, b.old), "%s must have this text once, so update the bug %q:\n%s", b.file, b.name, b.old)
		require.Contains(t, b.new, "BUG", "the bug %q would be planted in every run", b.name)
		files[path] = strings.Replace(source, b.old, strings.ReplaceAll(b.new, "BUG", fmt.Sprintf("(plantedBug == %q)", b.name)), 1)
		files[filepath.Join(filepath.Dir(path), "plantedbug.go")] = fmt.Sprintf(switchFile, packageClause.FindStringSubmatch(source)[1])
	}
	return files
}

func TestEachBugFitsTheSource(t *testing.T) {
	plant(t, allBugs())
	names := map[string]bool{}
	for _, b := range allBugs() {
		require.False(t, names[b.name], "two bugs have the name %q", b.name)
		names[b.name] = true
	}
}

// buildSimulation returns the path of the simulation's test program, with all bugs.
func buildSimulation(t *testing.T) string {
	t.Helper()
	directory := t.TempDir()
	write := func(name, content string) string {
		path := filepath.Join(directory, name)
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	replacements := map[string]string{}
	for path, content := range plant(t, allBugs()) {
		replacements[path] = write(fmt.Sprint(len(replacements), ".go"), content)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replacements})
	require.NoError(t, err)
	program := filepath.Join(directory, "simulation")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s", "-overlay", write("overlay.json", string(overlay)), "-o", program, "../simulation")
	output, err := build.CombinedOutput()
	require.NoError(t, err, "%s", output)
	return program
}

var (
	violatedRule = regexp.MustCompile(`(?m)^.*simulation_test.go:\d+: (.*): \d+ histories, such as`)
	summary      = regexp.MustCompile(`\d+ histories in \w+`)
)

// simulate runs histories until one fails, and returns the output.
func simulate(t *testing.T, program string, b bug) (output string, err error) {
	t.Helper()
	run := exec.CommandContext(t.Context(), program, "-test.run=^TestSimulation$", "-test.v", "-stop-early",
		fmt.Sprint("-seed=", *firstSeed), fmt.Sprint("-histories=", *histories))
	run.Args = append(run.Args, b.flags...)
	run.Env = append(run.Environ(), "PLANTED_BUG="+b.name)
	text, err := run.CombinedOutput()
	return string(text), err
}

func TestTheSimulationFindsEachBug(t *testing.T) {
	if *chosen == "" {
		t.Skip("make test-mutations runs this test")
	}
	names, err := regexp.Compile(*chosen)
	require.NoError(t, err)
	bugs := slices.DeleteFunc(allBugs(), func(b bug) bool { return !names.MatchString(b.name) })
	require.NotEmpty(t, bugs, "no bug has a name that matches %s", names)
	program := buildSimulation(t)
	if *control {
		output, err := simulate(t, program, bug{})
		require.NoError(t, err, "the simulation fails without a bug, so its failures would prove nothing:\n%s", output)
	}
	controlled := map[string]bool{"": true}
	for _, b := range bugs {
		t.Run(b.name, func(t *testing.T) {
			if flags := strings.Join(b.flags, " "); *control && !controlled[flags] {
				output, err := simulate(t, program, bug{flags: b.flags})
				require.NoError(t, err, "the narrowed histories fail without the bug:\n%s", output)
				controlled[flags] = true
			}
			output, err := simulate(t, program, b)
			require.Error(t, err, "the simulation has missed the bug in %d histories", *histories)
			rule := violatedRule.FindStringSubmatch(output)
			require.NotNil(t, rule, "the simulation has crashed, and no invariant has found the bug:\n%.5000s", output)
			t.Logf("%s: %s", summary.FindString(output), rule[1])
		})
	}
}
