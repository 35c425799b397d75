package diagnostics

import (
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// A RetryLog allows this many warnings at once, and then one in each interval.
const retryLogBurst, retryLogInterval = 20, time.Minute

// RetryLog keeps work that is retried without end from filling the log. It is safe for concurrent use, and its zero value
// works.
type RetryLog struct {
	once    sync.Once
	limiter *rate.Limiter
}

// Level returns the level for the next line about a failure: warn within the limit, and debug beyond it.
func (l *RetryLog) Level() slog.Level {
	l.once.Do(func() { l.limiter = rate.NewLimiter(rate.Every(retryLogInterval), retryLogBurst) })
	if l.limiter.Allow() {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}
