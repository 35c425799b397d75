// Package regressions runs seeded apps on a released build and on a candidate, and compares their outcomes.
package regressions

import (
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

var (
	releaseDir   = flag.String("release", "", "the directory of the release's daprd, daprd-all and controlplane")
	candidateDir = flag.String("candidate", "", "the directory of the candidate's daprd, daprd-all and controlplane")
	firstSeed    = flag.Uint64("seed", 1, "the seed of the first scenario")
	duration     = flag.Duration("duration", 0, "how long further scenarios begin; 0 runs one")
	atOnce       = flag.Int("at-once", 3, "how many scenarios run at the same time")
)

func TestRegressions(t *testing.T) {
	if *releaseDir == "" || *candidateDir == "" {
		t.Skip("run make test-regressions")
	}
	var (
		begun   atomic.Uint64
		workers sync.WaitGroup
	)
	r := &report{statuses: map[status]int{}, tried: map[string]int{}, compared: map[string]int{}}
	end := time.Now().Add(*duration)
	for range *atOnce {
		workers.Go(func() {
			for n := begun.Add(1); n == 1 || time.Now().Before(end); n = begun.Add(1) {
				seed := *firstSeed + n - 1
				t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
					s := newScenario(seed)
					r.add(t, seed, s, judge(s.flows, func(suspects []int) (release, candidate []outcome) { return playBoth(t, s, suspects) }))
				})
			}
		})
	}
	workers.Wait()
	r.finish(t)
}

// playBoth runs both builds at the same time, so that a busy machine slows them alike.
func playBoth(t *testing.T, s scenario, awaited []int) (release, candidate []outcome) {
	t.Helper()
	var both sync.WaitGroup
	both.Go(func() { t.Run("release", func(t *testing.T) { release = play(t, *releaseDir, s, awaited) }) })
	both.Go(func() { t.Run("candidate", func(t *testing.T) { candidate = play(t, *candidateDir, s, awaited) }) })
	both.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return release, candidate
}

// A report prints the verdicts of each scenario, and their sum.
type report struct {
	mu        sync.Mutex
	scenarios int
	statuses  map[status]int
	// tried counts the flows of each kind, and compared those that have succeeded on the release.
	tried, compared map[string]int
}

func (r *report) add(t *testing.T, seed uint64, s scenario, verdicts []verdict) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scenarios++
	statuses := map[status]int{}
	var details string
	for i, v := range verdicts {
		f := s.flows[i]
		statuses[v.status]++
		r.statuses[v.status]++
		for _, kind := range []string{f.Via, f.Operation} {
			kind += " in " + s.Language
			r.tried[kind]++
			if v.status != failsOnRelease {
				r.compared[kind]++
			}
		}
		if v.status != same {
			details += fmt.Sprintf("  %s: %d × %s through %s\n", v.status, f.Count, f.Operation, f.Via)
		}
		if v.status == regressed {
			t.Errorf("%+v\n%s", f, v.difference)
		}
	}
	if t.Failed() {
		t.Logf("%+v\nreplay with the same OLD and NEW: make test-regressions SEED=%d DURATION=0", s.settings, seed)
	}
	fmt.Printf("seed %d (%s, %s, %s): %s\n%s", seed, s.Theme, s.Language, s.Store, summary(statuses), details)
}

// finish fails a run that has compared too little, as it would with a broken app.
func (r *report) finish(t *testing.T) {
	t.Helper()
	const enoughTries = 8
	fmt.Printf("%d scenarios: %s\n", r.scenarios, summary(r.statuses))
	assert.Greater(t, r.statuses[same]+r.statuses[regressed], r.statuses[failsOnRelease]+r.statuses[unrepeatable], "most flows were not compared")
	for kind, tried := range r.tried {
		assert.True(t, tried < enoughTries || r.compared[kind] > 0, "all %d flows with %s failed on the release", tried, kind)
	}
}

func summary(statuses map[status]int) string {
	text := fmt.Sprint(statuses[same], " flows are the same")
	for _, s := range []status{failsOnRelease, unrepeatable, regressed} {
		text += fmt.Sprintf(", %d %s", statuses[s], s)
	}
	return text
}
