//go:build linux

package docs

import (
	"path/filepath"
	"testing"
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
