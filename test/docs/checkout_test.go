//go:build linux

package docs

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAnOrderOfCheckoutIsOneTrace(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	const path = "testdata/checkout-trace.md"
	p := newPage(t, path)
	p.folder = filepath.Join(p.home, "dapr", "samples", "checkout")
	p.addSDKs(t)
	p.run(t, readPage(t, path))
}

func TestTheTestsOfCheckout(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	p := newPage(t, filepath.Join(root, "samples", "checkout", "README.md"))
	p.folder = filepath.Join(p.home, "dapr", "samples", "checkout")
	p.addSDKs(t)
	bin, err := programFolder()
	require.NoError(t, err)
	dapr := func(args ...string) (string, error) {
		cmd := exec.Command(filepath.Join(bin, "dapr"), args...)
		cmd.Dir, cmd.Env = p.folder, p.env
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	out, err := dapr("init")
	require.NoError(t, err, out)
	var runs sync.WaitGroup
	for passed, command := range map[string][]string{
		`pass 3\b`:      {"node", "--test", "tests/checkout.test.mjs"},
		`(?m)^ok\s`:     {"go", "test", "-count=1", "tests/checkout_test.go"},
		`Ran 3 tests\b`: {"python3", "tests/test_checkout.py"},
	} {
		runs.Go(func() {
			out, err := dapr(append([]string{"test", "-f", ".", "--start-timeout", "10m", "--"}, command...)...)
			assert.NoError(t, err, out)
			assert.Regexp(t, passed, out)
		})
	}
	runs.Wait()

	readme := readPage(t, filepath.Join(root, "README.md"))
	example := readme[slices.IndexFunc(readme, func(b block) bool { return b.lines[0] == readmeTest })]
	p.write(t, "expires.sh", strings.Join(example.lines, "\n"))
	out, err = dapr("test", "-f", ".", "--start-timeout", "10m", "--", "sh", "expires.sh")
	require.NoError(t, err, out)
	assert.Regexp(t, `order +a +FAILED`, out)
}
