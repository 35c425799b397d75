//go:build linux

package docs

import (
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// TestGoSDKWithActorsAndJobs types a session that is too long for a page.
func TestGoSDKWithActorsAndJobs(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	const path = "testdata/gosdk-actors.md"
	p := newPage(t, path)
	p.addSDKs(t)
	p.run(t, readPage(t, path))
}

func TestGoSDKWithWorkflows(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	const path = "testdata/gosdk-workflows.md"
	p := newPage(t, path)
	p.addSDKs(t)
	p.run(t, readPage(t, path))
}
