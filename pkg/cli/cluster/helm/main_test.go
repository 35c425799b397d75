package helm

import (
	"runtime/debug"
	"testing"
)

// To render a chart makes much garbage and keeps little, so the collector would take a quarter of the time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	m.Run()
}
