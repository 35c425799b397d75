//go:build linux

package docs

import (
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestAnOrderOfCheckoutIsOneTrace(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	const path = "testdata/checkout-trace.md"
	p := newPage(t, path)
	p.dir = filepath.Join(p.home, "dapr", "samples", "checkout")
	p.addSDKs(t)
	p.run(t, readPage(t, path))
}

func TestTheTestsOfCheckout(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	p := newPage(t, filepath.Join(root, "samples", "checkout", "README.md"))
	p.dir = filepath.Join(p.home, "dapr", "samples", "checkout")
	p.addSDKs(t)
	cache, err := filepath.Abs(filepath.Join(root, ".cache"))
	require.NoError(t, err)
	require.DirExists(t, cache+"/java/junit/", "run make deps")
	sh := func(script string) (string, error) {
		cmd := exec.Command("sh", "-c", script)
		cmd.Dir, cmd.Env = p.dir, append(slices.Clone(p.env), "CACHE="+cache, "DAPR_START_TIMEOUT=10m")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	out, err := sh("dapr init")
	require.NoError(t, err, out)
	var runs sync.WaitGroup
	for passed, script := range map[string]string{
		`pass 5\b`:   "node --test --test-concurrency=2",
		`(?m)^ok\s`:  "go test -C tests -count=1",
		`\b3 passed`: `"$CACHE/python/pytest/bin/pytest" tests`,
		`\b2 tests successful`: `cd tests && export CLASSPATH="$CACHE/java/junit/*:target" && javac -Xlint:all,-path,-classfile -Werror -d target *.java &&
			java -XX:TieredStopAtLevel=1 org.junit.platform.console.ConsoleLauncher execute --select-class CheckoutTest`,
	} {
		runs.Go(func() {
			out, err := sh(script)
			assert.NoError(t, err, out)
			assert.Regexp(t, passed, out)
		})
	}
	runs.Wait()

	// An order that nobody approves expires after three days.
	p.write(t, "expires.sh", `dapr publish -i shop -p pubsub -t web-orders -d '{"id": "a", "item": "hat", "count": 50}'
dapr test quiet
dapr test advance 72h
dapr workflow list -a shop | grep FAILED
`)
	out, err = sh("dapr test -f . -- sh -c 'sh expires.sh && node --test tests/prices.test.mjs'")
	require.NoError(t, err, out)
	assert.Regexp(t, `order +a +FAILED`, out)
	assert.Regexp(t, `pass 1\b`, out)
}
