package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the seed of the first history")
	histories = flag.Int("histories", 0, "the number of histories; without it, -duration limits the run")
	duration  = flag.Duration("duration", 0, "begin no history after this time; without it and -histories, a minute, or 10 s in the core of the first tier")
	replay    = flag.Uint64("replay", 0, "run only this seed, -histories times or once, and print its history")
	keep      = flag.String("keep", "", "write each failed history into this directory, in place of printing the first of each kind")
	stopEarly = flag.Bool("stop-early", false, "begin no history after one has failed")
	logLevel  = slog.LevelWarn

	forcedFeatures, allowedFaults regexp.Regexp
)

func init() {
	flag.TextVar(&forcedFeatures, "features", regexp.MustCompile("^$"), "give each history the features whose names match this regular expression")
	flag.TextVar(&allowedFaults, "faults", regexp.MustCompile(""), "choose only among the faults whose names match this regular expression")
	flag.TextVar(&logLevel, "log-level", logLevel, "the lowest level of the logs that a history has")
}

// stallLimit is the real time after which a history counts as stuck if its virtual time has not advanced.
const stallLimit = time.Minute

func TestSimulation(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the heap is small, and most of it is garbage
	t.Setenv("GODEBUG", "tracebacklabels=1")          // so that a panic of the product prints its seed
	r := &run{t: t, began: time.Now(), limit: *histories, duration: *duration, seeds: map[rule][]uint64{}}
	switch {
	case *replay != 0:
		r.limit = max(r.limit, 1)
	case r.limit != 0 || r.duration != 0:
	case tier.Core():
		r.duration = 10 * time.Second
	default:
		r.duration = time.Minute
	}
	t.Logf("the first seed is %d", cmp.Or(*replay, *firstSeed))
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		directory := t.TempDir()
		workers.Go(func() {
			for seed, ok := r.next(); ok; seed, ok = r.next() {
				r.report(seed, runHistory(t, seed, directory))
			}
		})
	}
	workers.Wait()
	for _, violated := range slices.SortedFunc(maps.Keys(r.seeds), func(a, b rule) int { return strings.Compare(a.String(), b.String()) }) {
		seeds := r.seeds[violated]
		t.Errorf("%s: %d histories, such as %v", violated, len(seeds), seeds[:min(len(seeds), 10)])
	}
	t.Logf("%d histories in %s, of which %d have failed", r.begun, time.Since(r.began).Round(time.Second), r.failed)
}

// run hands out the seeds, and collects the results.
type run struct {
	t        *testing.T
	began    time.Time
	limit    int
	duration time.Duration

	mu            sync.Mutex
	begun, failed int
	seeds         map[rule][]uint64
}

func (r *run) next() (seed uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limit > 0 && r.begun == r.limit || r.duration > 0 && time.Since(r.began) > r.duration || *stopEarly && r.failed > 0 {
		return 0, false
	}
	r.begun++
	if *replay != 0 {
		return *replay, true
	}
	return *firstSeed + uint64(r.begun) - 1, true
}

func (r *run) report(seed uint64, h *history) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(h.violations) == 0 {
		if *replay != 0 && r.limit == 1 {
			r.t.Log("\n" + h.String())
		}
		return
	}
	r.failed++
	text, isNew := fmt.Sprintf("seed %d has failed; run it again with -replay %[1]d\n", seed), false
	for _, v := range h.violations {
		text += fmt.Sprintf("%s: %s\n", v.rule, v.detail)
		isNew = isNew || r.seeds[v.rule] == nil
		r.seeds[v.rule] = append(r.seeds[v.rule], seed)
	}
	if *keep != "" {
		if err := os.WriteFile(filepath.Join(*keep, fmt.Sprint(seed, ".txt")), []byte(text+h.String()+"\n"), 0o600); err != nil {
			r.t.Error(err)
		}
	} else if isNew {
		r.t.Error(text + h.String())
	}
}

// runHistory runs one seed. It abandons a history that is stuck, so that the others go on.
func runHistory(t *testing.T, seed uint64, directory string) *history {
	t.Helper()
	h := new(history)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		runInBubble(t, h, seed, directory)
	}()
	for {
		before := h.lastClock()
		select {
		case <-ended:
			return h
		case <-time.After(stallLimit):
		}
		if h.lastClock() == before {
			h.violate(timeStandsStill, "a goroutine spins, or waits for a mutex\n%s", goroutinesOf(seed))
			return h
		}
	}
}

// lastClock returns the virtual time of the last line, or "".
func (h *history) lastClock() (clock string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.lines) > 0 {
		clock, _, _ = strings.Cut(h.lines[len(h.lines)-1], " ")
	}
	return clock
}

func runInBubble(t *testing.T, h *history, seed uint64, directory string) {
	t.Helper()
	defer func() {
		if deadlock := recover(); deadlock != nil { // only synctest panics in this goroutine
			h.violate(goroutineLeft, "%v\n%s", deadlock, goroutinesOf(seed))
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		pprof.SetGoroutineLabels(pprof.WithLabels(t.Context(), pprof.Labels("seed", fmt.Sprint(seed))))
		h.began = time.Now()
		if err := simulate(h, seed, directory); err != nil {
			t.Error(err)
		}
	})
}

// goroutinesOf returns the stacks of a history's goroutines.
func goroutinesOf(seed uint64) string {
	label := fmt.Sprintf(`"seed": "%d"`, seed)
	buffer := make([]byte, 8<<20)
	stacks := strings.Split(string(buffer[:runtime.Stack(buffer, true)]), "\n\n")
	return strings.Join(slices.DeleteFunc(stacks, func(stack string) bool { return !strings.Contains(stack, label) }), "\n\n")
}
