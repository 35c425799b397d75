//go:build linux

package docs

import (
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// TestFailedTestsOfEachRunner checks what the files of "dapr test init" show after a failure.
func TestFailedTestsOfEachRunner(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	const path = "testdata/test-init.md"
	p := newPage(t, path)
	p.addSDKs(t)
	p.run(t, readPage(t, path))
}
