package pubsubrule

import (
	"fmt"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// These entries of a Subscription's metadata set its limits.
const (
	MaxConcurrentKey = "maxConcurrent"
	RateKey          = "rate"
)

// maxConcurrent is the highest concurrency limit.
const maxConcurrent = 1_000_000

// Limits apply to all replicas of an app together. The zero value of a field is no limit.
type Limits struct {
	MaxConcurrent int
	Rate          resource.Rate
}

// ParseLimits returns the limits of a subscription. The error names the entry, and says what to write instead.
func ParseLimits(metadata map[string]string) (l Limits, err error) {
	if text := metadata[MaxConcurrentKey]; text != "" {
		l.MaxConcurrent, err = strconv.Atoi(text)
		if err != nil || l.MaxConcurrent < 1 || l.MaxConcurrent > maxConcurrent {
			return Limits{}, fmt.Errorf("%s is %.100q; write a number from 1 to %d, or remove it", MaxConcurrentKey, text, maxConcurrent)
		}
	}
	if text := metadata[RateKey]; text != "" {
		if l.Rate, err = resource.ParseRate(text); err != nil {
			return Limits{}, fmt.Errorf("%s: %w", RateKey, err)
		}
	}
	return l, nil
}
