// Package testsetup writes the files of "dapr test init", which connect a test runner to the test API.
package testsetup

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// "make lint" checks the copies of these files in samples/checkout/tests. test/starter compiles the one for C#.
//
//go:embed files/*.py files/*.mjs files/*.txt files/*.java files/*.cs
var files embed.FS

// runner describes the set-up for one test runner.
type runner struct {
	// template is in the directory files. Without ".txt", it is the name of the file that is written.
	template string
	// fit adapts the text to the source files of a directory, which need not exist. It may be nil.
	fit func(s *Setup, dir string) error
	// example is a first test, and command runs it.
	example, command string
}

var runners = map[string]runner{
	"pytest": {template: "conftest.py", command: "pytest", example: `def test_a_day_later(dapr):
    dapr.advance("1d")`},
	"node": {template: "dapr.mjs", command: "node --test", example: `import { test } from "node:test";
import { useDapr } from "./dapr.mjs";
const dapr = useDapr();
test("a day later", async () => { await dapr.advance("1d"); });`},
	"go": {template: "dapr_test.go.txt", fit: fitGo, command: "go test -count=1 ./...", example: `func TestADayLater(t *testing.T) {
    dapr := useDapr(t)
    dapr.Advance("1d")
}`},
	"junit": {template: "DaprEnvironment.java", fit: fitJava, command: "mvn test", example: `@RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment();
@Test void aDayLater() { dapr.advance("1d"); }`},
	"xunit": {template: "DaprEnvironment.cs", command: "dotnet test", example: `public class ClockTests(DaprEnvironment dapr) : IClassFixture<DaprEnvironment>
{
    [Fact] public void ADayLater() { dapr.Reset(); dapr.Advance("1d"); }
}`},
}

// Runners returns the names of the test runners, sorted.
func Runners() []string { return slices.Sorted(maps.Keys(runners)) }

// Setup is the file for a test runner in one directory.
type Setup struct {
	// Path is where the file belongs, and Text its content.
	Path, Text string
	// Example is a first test that uses the file, and Command runs the tests.
	Example, Command string
	// Todo is a change that the user must make to another file, or "".
	Todo string
}

// New returns the set-up for one of Runners in a directory, which need not exist. It writes nothing.
func New(name, dir string) (*Setup, error) {
	r, known := runners[name]
	if !known {
		return nil, fmt.Errorf("there is no set-up for %q: use one of %s", name, strings.Join(Runners(), ", "))
	}
	text, err := files.ReadFile("files/" + r.template)
	if err != nil {
		return nil, err
	}
	s := &Setup{
		Path:    filepath.Join(dir, strings.TrimSuffix(r.template, ".txt")),
		Text:    withUnixLines(text), // Git may have converted them on Windows.
		Example: r.example,
		Command: r.command,
	}
	if r.fit != nil {
		err = r.fit(s, dir)
	}
	return s, err
}

// Write creates the file and its directory. It never changes a file that exists: created is false if that has the same
// text, and any other text is an error.
func (s *Setup) Write() (created bool, err error) {
	err = atomicfile.WriteNew(s.Path, s.Text)
	if errors.Is(err, fs.ErrExist) {
		if text, err := textfile.Read(s.Path); err == nil && withUnixLines(text) == s.Text {
			return false, nil
		}
		return false, fmt.Errorf("%s exists, and is not overwritten: move it away, or merge the output of --print into it", s.Path)
	}
	return err == nil, err
}

func withUnixLines(text []byte) string { return strings.ReplaceAll(string(text), "\r\n", "\n") }
