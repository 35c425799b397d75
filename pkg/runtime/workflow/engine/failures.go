package engine

import "context"

// failuresBeforeWarning keeps the log quiet about what the next attempts put right.
const failuresBeforeWarning = 3

// failureStreak counts the failures in a row of background work, which is repeated and has no caller to tell.
type failureStreak int

// needsWarning notes the result of an attempt. It is true once in a streak, and not after ctx has ended.
func (s *failureStreak) needsWarning(ctx context.Context, err error) bool {
	if err == nil {
		*s = 0
		return false
	}
	*s++
	return *s == failuresBeforeWarning && ctx.Err() == nil
}
