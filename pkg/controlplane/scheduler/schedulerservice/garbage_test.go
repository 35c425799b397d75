package schedulerservice

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestGCPercent(t *testing.T) {
	for _, tt := range []struct {
		mebibytes        int64
		loading, serving int
	}{{0, 100, 100}, {48, 100, 100}, {240, 100, 20}, {400, 25, 12}, {550, 10, 10}, {4000, 10, 10}} {
		assert.Equal(t, tt.loading, gcPercent(tt.mebibytes<<20, true), "%d MiB", tt.mebibytes)
		assert.Equal(t, tt.serving, gcPercent(tt.mebibytes<<20, false), "%d MiB", tt.mebibytes)
	}
}
