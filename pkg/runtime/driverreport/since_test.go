package driverreport_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

func TestEachInterruptionRestartsTheTimeOfReceiving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		status, _ := new(driverreport.Receivers).Add("bus", "orders", nil)
		ctx, end := status.Begin(t.Context())
		defer end(nil)
		assert.Zero(t, status.Since())
		status.Set(nil)
		assert.Equal(t, time.Now(), status.Since())

		driverreport.Report(ctx, "shard", errors.New("down"))
		time.Sleep(time.Hour)
		assert.Zero(t, status.Since())
		back := time.Now()
		for range 3 {
			driverreport.Report(ctx, "shard", nil)
			assert.Equal(t, back, status.Since())
			time.Sleep(time.Minute)
		}
	})
}
