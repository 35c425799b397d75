package testclock

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

func TestOnlyATestRunHasAVirtualClock(t *testing.T) {
	for name, want := range map[string]time.Duration{RunPrefix + "123": time.Hour, "home": 0} {
		dir := filepath.Join(t.TempDir(), name)
		world, err := testapi.Create(filepath.Join(dir, ControlDir))
		require.NoError(t, err)
		require.NoError(t, world.RecordOffset(time.Hour))
		assert.Equal(t, want, TimelineOf(layout.Layout{Root: filepath.Join(dir, layout.FolderName)}).Offset(), name)
	}
}
