package unverified_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/unverified"
)

func TestRefusedInstancesAreReportedUntilTheyAreResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var result atomic.Pointer[error]
		var reads, resumed atomic.Int32
		tracker := unverified.New(unverified.Options{
			List: func(context.Context, record.Query) (record.Page, error) {
				return record.Page{Instances: []record.Summary{{ID: "waiting"}}}, nil
			},
			Check: func(context.Context, string) error {
				reads.Add(1)
				return *result.Load()
			},
			Resume: func(string) { resumed.Add(1) },
		})
		minuteWith := func(err error) {
			result.Store(&err)
			reads.Store(0)
			time.Sleep(time.Minute)
			synctest.Wait()
		}
		result.Store(&signing.ErrSetup)
		go tracker.Run(t.Context())
		tracker.Search()
		synctest.Wait()
		require.Equal(t, "waiting", tracker.Symptoms(t.Context())[0].Instance)

		tracker.Add("forged", signing.ErrTampered)
		for i := range 500 {
			tracker.Add(strconv.Itoa(i), signing.ErrSetup)
		}
		for _, err := range []error{signing.ErrSetup, errors.New("the store is down")} {
			minuteWith(err)
			require.Contains(t, tracker.Symptoms(t.Context())[0].Error, "at least 501 instances")
			require.EqualValues(t, 48, reads.Load())
		}
		minuteWith(nil)
		require.Empty(t, tracker.Symptoms(t.Context()))
		require.EqualValues(t, 501, resumed.Load())
		minuteWith(nil)
		require.Zero(t, reads.Load())
	})
}
