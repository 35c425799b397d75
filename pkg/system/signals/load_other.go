//go:build !linux

package signals

import (
	"context"
	"time"
)

// WatchLoad observes no load, because Go offers a timer for CPU time only on Linux.
func WatchLoad(context.Context, time.Duration, func(load float64)) {}
