package retrieval_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestStepsTakeHalfOfTheTimeAndOutlastAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		var starts []time.Time
		s := retrieval.StartSweeper(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), "sweep", func(context.Context) (bool, error) {
			starts = append(starts, time.Now())
			time.Sleep(3 * time.Second)
			if len(starts) == 2 {
				return false, errors.New("the disk is full")
			}
			return len(starts) < 4, nil
		})
		s.Wake()
		time.Sleep(time.Hour)
		s.Close()
		require.Len(t, starts, 4)
		require.Equal(t, 6*time.Second, starts[1].Sub(starts[0]))
		require.Contains(t, log.String(), "the disk is full")
	})
}

func TestOnlyAStoreInUseLooksForWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps atomic.Int32
		s := retrieval.StartSweeper(t.Context(), telemetry.Discard(), "sweep", func(context.Context) (bool, error) {
			steps.Add(1)
			return false, nil
		})
		defer s.Close()
		time.Sleep(time.Hour)
		require.Zero(t, steps.Load())
		for range 90 {
			s.Check()
			time.Sleep(time.Second)
		}
		require.EqualValues(t, 2, steps.Load())
	})
}
