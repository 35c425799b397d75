package resource

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// The bounds of a Rate. The scheduler keeps the time of each start in the period.
const (
	maxRateCount  = 100_000
	minRatePeriod = 10 * time.Millisecond
	maxRatePeriod = 24 * time.Hour
)

// Rate allows Count starts in any span of time with the length Period. It is written like "600/1m" or "100/s". The
// zero value is no limit.
type Rate struct {
	Count  int
	Period time.Duration
}

// ParseRate reads a Rate. The error says what to write instead.
func ParseRate(text string) (Rate, error) {
	countText, periodText, _ := strings.Cut(text, "/")
	periodText = strings.TrimSpace(periodText)
	count, countErr := strconv.Atoi(strings.TrimSpace(countText))
	period, periodErr := schedule.ParseDuration(periodText)
	if periodErr != nil {
		period, periodErr = schedule.ParseDuration("1" + periodText)
	}
	switch {
	case countErr != nil || periodErr != nil:
		return Rate{}, fmt.Errorf(`%.100q is not a rate: write a number and a period, such as "600/1m" or "10/s"`, text)
	case count < 1 || count > maxRateCount:
		return Rate{}, fmt.Errorf("the number of the rate %.100q is not between 1 and %d: change it, or choose another period", text, maxRateCount)
	case period < minRatePeriod || period > maxRatePeriod:
		return Rate{}, fmt.Errorf("the period of the rate %.100q is not between %s and %.0fh: choose another one", text, minRatePeriod, maxRatePeriod.Hours())
	}
	return Rate{count, period}, nil
}

// String returns the form that ParseRate reads, or "" for the zero value.
func (r Rate) String() string {
	if r.Count == 0 {
		return ""
	}
	period := strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(r.Period.String())
	return strconv.Itoa(r.Count) + "/" + period
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (r *Rate) UnmarshalYAML(n *yaml.Node) (err error) {
	if n.Kind != yaml.ScalarNode {
		return errors.New(`must be a rate such as "600/1m"`)
	}
	if n.Value != "" {
		*r, err = ParseRate(n.Value)
	}
	return err
}

// MarshalText implements encoding.TextMarshaler.
func (r Rate) MarshalText() ([]byte, error) { return []byte(r.String()), nil }
