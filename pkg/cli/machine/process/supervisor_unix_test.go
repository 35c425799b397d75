//go:build !windows

package process

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlySingleProcessesAreAskedToEnd(t *testing.T) {
	const noGroup = -math.MaxInt32 // so that a mistake harms nobody
	require.ErrorContains(t, RequestStop(noGroup), "is not the id of a process")
}

func TestMarkers(t *testing.T) {
	env := Footprint{Run: "inner"}.Mark(Footprint{Run: "outer"}.Mark([]string{"A=1"}))
	require.Equal(t, []string{"A=1", runMarker + "=outer/inner"}, env)
	marker, rest := TakeMarker(env)
	require.Equal(t, "outer/inner", marker)
	require.Equal(t, []string{"A=1"}, rest)
}

func TestBelongs(t *testing.T) {
	yes, no := func() bool { return true }, func() bool { return false }
	tests := []struct {
		name      string
		footprint Footprint
		group     int
		marked    func() bool
		part      Part
		ok        bool
	}{
		{"sidecar by group", Footprint{App: 5, Sidecar: 6}, 6, yes, SidecarPart, true},
		{"app by group, environment wiped", Footprint{App: 5, Sidecar: 6}, 5, no, AppPart, true},
		{"strayed, by marker", Footprint{App: 5, Sidecar: 6}, 99, yes, AppPart, true},
		{"stranger", Footprint{App: 5, Sidecar: 6}, 99, no, 0, false},
		{"kernel thread before anything has started", Footprint{}, 0, no, 0, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			part, ok := tt.footprint.belongs(tt.group, tt.marked)
			require.Equal(t, tt.ok, ok)
			require.Equal(t, tt.part, part)
		})
	}
}
