//go:build linux

package docs

import (
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// TestBuildingBlocksWithSDKs calls each building block from JavaScript, Go and Python. The pages show mostly curl.
func TestBuildingBlocksWithSDKs(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	const path = "testdata/sdk-blocks.md"
	p := newPage(t, path)
	p.addSDKs(t)
	p.run(t, readPage(t, path))
}
