package sidecar

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// withGovernor calls f in virtual time, with a governor that has one processor, and with its switches so far.
func withGovernor(t *testing.T, f func(t *testing.T, g *processorGovernor, switches *[]string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var switches []string
		g := &processorGovernor{
			useOne: func() { switches = append(switches, "one") },
			useAll: func() { switches = append(switches, "all") },
		}
		g.observe(0.1)
		g.observe(0.5)
		assert.Equal(t, []string{"one"}, switches)
		f(t, g, &switches)
	})
}

func TestHighLoadGetsAllProcessorsUntilItHasCalmed(t *testing.T) {
	withGovernor(t, func(t *testing.T, g *processorGovernor, switches *[]string) {
		t.Helper()
		g.observe(highLoad)
		assert.Equal(t, []string{"one", "all"}, *switches)
		for range 3 {
			time.Sleep(calmPeriod - time.Millisecond)
			g.observe(0.1)
			g.observe(3)
		}
		assert.Equal(t, []string{"one", "all"}, *switches)
		time.Sleep(calmPeriod)
		g.observe(0.1)
		assert.Equal(t, []string{"one", "all", "one"}, *switches)
	})
}

func TestOpeningDriversSeeAllProcessors(t *testing.T) {
	withGovernor(t, func(t *testing.T, g *processorGovernor, switches *[]string) {
		t.Helper()
		first := g.hold()
		assert.Equal(t, []string{"one", "all"}, *switches)
		second := g.hold()
		first()
		time.Sleep(calmPeriod)
		g.observe(0.1)
		assert.Equal(t, []string{"one", "all"}, *switches)
		second()
		g.observe(0.1)
		assert.Equal(t, []string{"one", "all", "one"}, *switches)
	})
}

func TestUsersGOMAXPROCSWins(t *testing.T) {
	g, stop := governProcessors(t.Context(), func(name string) (string, bool) { return "4", name == "GOMAXPROCS" })
	defer stop()
	assert.Nil(t, g)
	g.hold()()
}
