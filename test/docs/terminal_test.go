//go:build linux

package docs

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// timeout is for one command, which may be "go build" on a busy machine.
const timeout = 3 * time.Minute

// terminal is a shell that runs the commands of a page.
type terminal struct {
	page   *page
	shell  *exec.Cmd
	input  func(string)
	output lockedbuffer.Buffer
	// count is the number of commands so far.
	count int
}

// read returns the output since the last reset, with the ports of the page.
func (w *terminal) read() string { return w.page.toPage(w.output.String()) }

func openTerminal(t *testing.T, p *page) *terminal {
	t.Helper()
	w := &terminal{page: p, shell: exec.Command("bash", "--norc")}
	w.shell.Dir, w.shell.Env = p.dir, p.env
	w.shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	w.shell.Stdout, w.shell.Stderr = &w.output, &w.output
	// Do not wait for background processes after the shell has ended.
	w.shell.WaitDelay = time.Minute
	stdin, err := w.shell.StdinPipe()
	require.NoError(t, err)
	w.input = func(line string) {
		_, err := fmt.Fprintln(stdin, line)
		require.NoError(t, err)
	}
	require.NoError(t, w.shell.Start())
	t.Cleanup(func() { w.close(stdin.Close) })
	return w
}

// close ends the shell and its processes.
func (w *terminal) close(end func() error) {
	_ = end()
	group := -w.shell.Process.Pid
	_ = syscall.Kill(group, syscall.SIGTERM)
	killer := time.AfterFunc(time.Minute, func() { _ = syscall.Kill(group, syscall.SIGKILL) })
	defer killer.Stop()
	_ = w.shell.Wait()
}

// repeatable matches commands that the test repeats until the output is right. The start of a workflow is among
// them, because it fails while the app's worker still connects.
var repeatable = regexp.MustCompile(`^(dapr (list|logs|status|trace|actor (list|state)|scheduler list|topics peek|workflow (list|explain|history|run)|invoke -a shop -m orders) |dapr (list|status|workflow list)$|dapr invoke .*GET|curl -s(i|S|iS)? [^-]\S*$` +
	`|curl -s .*/(v1.0/(healthz|workflows/)|metrics ))`)

// run runs a command and checks its output and exit code.
func (w *terminal) run(t *testing.T, c command, exit string) {
	t.Helper()
	want := c.matcher(w.page.anyNumbers)
	var got, code string
	matches := false
	eventually.Holds(timeout, func() bool {
		got, code = w.execute(t, c)
		matches = code == exit && want.MatchString(got)
		return matches || !repeatable.MatchString(c.text)
	})
	if !matches {
		require.Failf(t, "the output differs from the page", "%s: %s\nexit code %s, expected %s; output:\n%s\nexpected output:\n%s",
			c.place, c.text, code, exit, got, strings.Join(c.output, "\n"))
	}
}

// execute runs a command and waits until it ends.
func (w *terminal) execute(t *testing.T, c command) (output, code string) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	w.output.Reset()
	w.count++
	mark := fmt.Sprintf("[end of command %d] ", w.count)
	w.input(fmt.Sprintf("{ %s\n} </dev/null\necho '%s'$?", w.page.toTest(c.text), mark))
	for {
		got := w.read()
		if before, after, found := strings.Cut(got, mark); found && strings.HasSuffix(after, "\n") {
			if before != "" && !strings.HasSuffix(before, "\n") {
				before += "\n"
			}
			return before, strings.TrimSpace(after)
		}
		if time.Now().After(deadline) {
			require.Failf(t, "the command does not end", "%s: %s\noutput:\n%s", c.place, c.text, got)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// start runs a command that does not end, and waits for its expected output. The lines may
// have another order, because a sidecar and its app print at the same time.
func (w *terminal) start(t *testing.T, c command) {
	t.Helper()
	w.output.Reset()
	var wanted []*regexp.Regexp
	for _, line := range c.output {
		if strings.TrimSpace(line) != "…" {
			wanted = append(wanted, regexp.MustCompile("(?m)^"+lineMatcher(line, w.page.anyNumbers)+"$"))
		}
	}
	w.input(fmt.Sprintf("{ %s\n} </dev/null", w.page.toTest(c.text)))
	var got string
	var missing int
	if !eventually.Holds(timeout, func() bool {
		got = w.read()
		missing = slices.IndexFunc(wanted, func(line *regexp.Regexp) bool { return !line.MatchString(got) })
		return missing < 0
	}) {
		require.Failf(t, "the output differs from the page", "%s: %s\noutput:\n%s\nmissing:\n%s", c.place, c.text, got, wanted[missing])
	}
}
