//go:build linux

package production

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnOutageIsRetriedAndThenStalls(t *testing.T) {
	t.Parallel()
	newMachine(t).sh(`cat > patterns/tests/test_outage.py <<'END'
from test_patterns import fail, output, read, start

def test_outage(dapr):
    fail(dapr, "price", times=20)
    start(dapr, "quote", ["hat"])
    assert read(dapr)["runtimeStatus"] == "RUNNING"
    dapr.advance("2h")
    assert read(dapr)["runtimeStatus"] == "STALLED"
    dapr.request("/v1.0-alpha1/workflow-instances/w1/retry", {"giveUp": False}, app="patterns")
    dapr.quiet()
    assert output(dapr) > 0
END
		cd patterns && dapr test -f python -- python3 -m pytest -q tests/test_outage.py`)
}

func TestTheTestsOfTheSamples(t *testing.T) {
	t.Parallel()
	for sample, c := range map[string]struct{ script, passed string }{
		"patterns": {"dapr test -f python -- python3 -m pytest -q tests", `(?m)^\d+ passed in `},
		"agent":    {"python3 -m pytest -q tests", `(?m)^\d+ passed in `},
		"checkout": {"node --test --test-concurrency=1; go test -C tests -count=1", `(?s)pass [1-9].*\nok\s`},
	} {
		t.Run(sample, func(t *testing.T) {
			t.Parallel()
			require.Regexp(t, c.passed, newMachine(t).sh("cd "+sample+"; "+c.script))
		})
	}
}

// The virtual times lie before and after the validity of an ordinary certificate.
func TestRetentionAndAKeptRun(t *testing.T) {
	t.Parallel()
	for _, year := range []string{"2001", "2101"} {
		t.Run(year, func(t *testing.T) {
			t.Parallel()
			m := newDeployment(t)
			// The path of the key is relative to the app, and the dashboard runs elsewhere.
			out := m.sh(`SECRETS_FILE=../../secrets.json dapr test -f patterns/python -a patterns --keep --start-time ` + year + `-01-01T00:00:00Z -- bash -exc '
				for attempt in {1..10}; do dapr workflow run batch -i done --input "[\"a\"]" && break; sleep 1; done # The worker may be starting.
				dapr workflow run quote -i failed --input "[\"private-boat\"]"
				dapr test advance 6d
				dapr workflow list | grep "done .*COMPLETED"
				dapr workflow history done -o json
				dapr test advance 2d
				test "$(dapr workflow list | grep -c done)" = 0'`)
			times := regexp.MustCompile(`"timestamp": *"(\d+)-`).FindAllStringSubmatch(out, -1)
			require.NotEmpty(t, times, out)
			for _, time := range times {
				require.Equal(t, year, time[1], out)
			}
			require.NotRegexp(t, `cert_sign_success_total\S* [1-9]`, m.get(m.sentry.Metrics).Body, "a test has its own authority")
			kept := regexp.MustCompile(`--kept --runtime-path [^\s"]+`).FindString(out)
			require.NotEmpty(t, kept, out)
			m.env = append(m.env, "SECRETS_FILE=")
			m.dashboardShows(kept, map[string]string{"/workflow?app=patterns&id=failed": "unknown item: private-boat"})
		})
	}
}
