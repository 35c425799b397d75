package driverreport_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

func entries(l *driverreport.Receivers) []symptom.NotReceivingEntry {
	res := new(runtimev1.GetMetadataResponse)
	l.Describe(res)
	return symptom.ReadNotReceiving(res.GetExtendedMetadata())
}

func TestAFailureKeepsItsStartUntilItHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l driverreport.Receivers
		s, remove := l.Add("bus", "orders", nil)
		require.Empty(t, entries(&l))
		start := time.Now().UTC()
		s.Set(errors.New("first"))
		time.Sleep(time.Hour)
		s.Set(nil)
		require.Empty(t, entries(&l))
		time.Sleep(time.Second)
		s.Set(errors.New("again"))
		require.Equal(t, []symptom.NotReceivingEntry{{Component: "bus", Topic: "orders", Reason: "again", Since: start}}, entries(&l))

		s.Set(nil)
		time.Sleep(time.Minute)
		s.Set(errors.New("new"))
		require.Equal(t, time.Now().UTC(), entries(&l)[0].Since)
		remove()
		require.Empty(t, entries(&l))
	})
}

func TestADriverReportsThroughItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l driverreport.Receivers
		s, _ := l.Add("stream", "", nil)
		ctx, _ := s.Begin(t.Context())
		refused := errors.New("refused")
		driverreport.Report(ctx, "a", refused)
		driverreport.Report(ctx, "b", nil)
		s.Set(nil)
		require.Equal(t, "binding stream: refused", entries(&l)[0].String())
		driverreport.Report(ctx, "a", nil)
		require.Empty(t, entries(&l))

		driverreport.Mention(ctx, refused)
		require.Len(t, entries(&l), 1)
		time.Sleep(time.Minute)
		require.Empty(t, entries(&l))

		driverreport.Report(ctx, "a", refused)
		driverreport.Restart(context.WithoutCancel(ctx), refused)
		require.ErrorIs(t, context.Cause(ctx), refused)
		s.Begin(t.Context())
		driverreport.Report(ctx, "b", refused)
		require.Empty(t, entries(&l), "an ended subscription has no say")
	})
}
