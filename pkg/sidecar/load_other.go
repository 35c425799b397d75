//go:build !linux

package sidecar

import (
	"context"
	"time"
)

// watchLoad observes no load, because Go offers a timer for CPU time only on Linux.
func watchLoad(context.Context, time.Duration, func(load float64)) {}
