package join

import (
	"path/filepath"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// Layout returns the layout whose registry has the runs that have joined a cluster. They are not in the registry of
// l, because commands without --kubernetes and local sidecars must never reach a cluster.
func Layout(l layout.Layout) layout.Layout {
	return layout.Layout{Root: filepath.Join(l.Instances(), "joined")}
}
