//go:build linux

package docs

import "testing"

// TestBuildingBlocksWithSDKs calls each building block from JavaScript, Go and Python. The pages show mostly curl.
func TestBuildingBlocksWithSDKs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	const path = "testdata/sdk-blocks.md"
	p := newPage(t, path)
	p.addSDKs(t)
	p.run(t, readPage(t, path))
}
