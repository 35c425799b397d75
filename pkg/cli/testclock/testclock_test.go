package testclock_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/testclock"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// script is a process whose answers a test makes up.
type script struct {
	mu     sync.Mutex
	probes int
	answer func(probe int, now time.Time, s *testapi.Status)
	mode   *testapi.Mode
}

func (p *script) Probe(_ context.Context, _ testapi.Probe, s *testapi.Status) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probes++
	p.answer(p.probes, p.mode.Now(), s)
}

func start(t *testing.T, p *script) *testclock.Clock {
	t.Helper()
	folder := t.TempDir()
	w, err := testapi.Create(folder)
	require.NoError(t, err)
	t.Cleanup(w.Close)
	p.mode, err = testapi.Join(folder)
	require.NoError(t, err)
	stop, err := p.mode.Serve("shop", p)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, stop()) })
	return testclock.New(w)
}

// Work can pass from a process that is asked late to one that was asked early, so that a round sees none.
func TestQuietNeedsTwoEqualRounds(t *testing.T) {
	p := &script{answer: func(probe int, _ time.Time, s *testapi.Status) {
		if s.Count = uint64(min(probe, 5)); probe == 6 {
			s.Add(testapi.Running, "late work runs")
		}
	}}
	require.NoError(t, start(t, p).Quiet(t.Context(), time.Minute))
	p.mu.Lock()
	defer p.mu.Unlock()
	assert.Equal(t, 8, p.probes)
}

func TestQuietNamesEndlessShortWork(t *testing.T) {
	c := start(t, &script{answer: func(probe int, _ time.Time, s *testapi.Status) { s.Count = uint64(probe) }})
	assert.EqualError(t, c.Quiet(t.Context(), 0), "not quiet after 0s: new calls or events keep coming")
}

func TestAdvanceSaysHowFarItGot(t *testing.T) {
	due := time.Now().Add(24 * time.Hour)
	c := start(t, &script{answer: func(_ int, now time.Time, s *testapi.Status) {
		if s.Due(due); !due.After(now) {
			s.Add(testapi.Running, "the job\nhangs")
		}
	}})
	err := c.Advance(t.Context(), 48*time.Hour, 0)
	require.ErrorIs(t, err, testclock.ErrBusy)
	assert.Regexp(t, `^the clock has advanced by 2[34]h\S+ of 48h0m0s: not quiet after 0s:\n  app shop: the job\\nhangs\nTo jump while something runs, .* except$`, err.Error())
	assert.WithinDuration(t, due, c.Now(), time.Hour)
}

func TestJoinRefusesAnotherFolder(t *testing.T) {
	_, err := testapi.Join(t.TempDir())
	assert.ErrorContains(t, err, `DAPR_TEST_WORLD does not name the folder of a running "dapr test"`)
}
