package library

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// pausing is the log of a driver that asks its server again at once after an error, such as that of a
// missing queue. The log is the only thing that such a driver calls in between.
type pausing struct{ logger.Logger }

// Errorf logs an error, and waits for a second. The queue's other events need not wait after the failure of one.
// It ignores errDeleted, which is no failure.
func (p pausing) Errorf(format string, args ...any) {
	if slices.ContainsFunc(args, isDeleted) {
		return
	}
	p.Logger.Errorf(format, args...)
	for _, arg := range args {
		if err, ok := arg.(error); ok && !errors.Is(err, driverreport.ErrEvent) && !errors.Is(err, context.Canceled) {
			time.Sleep(time.Second)
		}
	}
}
