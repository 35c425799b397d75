package dashboard

import (
	"cmp"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
)

const (
	// minGap is the shortest idle time that a timeline compresses.
	minGap = 5 * time.Second
	// A gap takes gapWidth percent of the axis, and all gaps together at most allGapsWidth.
	gapWidth, allGapsWidth = 8.0, 40.0
	// maxGaps limits the bands that each row draws. The longest gaps are compressed.
	maxGaps = 50
)

// gap is a time in which no activity or child ran, and no step began or ended.
type gap struct{ begin, end time.Time }

func (g gap) length() time.Duration { return g.end.Sub(g.begin) }

// idleGaps returns the gaps of at least minGap between the steps.
func (a axis) idleGaps(steps []*workflows.Step) (gaps []gap) {
	busy := [][2]time.Time{{a.End, a.End}}
	for _, s := range steps {
		for _, attempt := range s.Attempts {
			begin, end := attempt.Begin, cmp.Or(attempt.End, a.End)
			if s.Kind == workflows.TimerStep {
				busy = append(busy, [2]time.Time{begin, begin})
				begin = end
			}
			busy = append(busy, [2]time.Time{begin, end})
		}
	}
	slices.SortFunc(busy, func(x, y [2]time.Time) int { return x[0].Compare(y[0]) })
	reached := a.Begin
	for _, span := range busy {
		if g := (gap{reached, span[0]}); g.length() >= minGap {
			gaps = append(gaps, g)
		}
		if span[1].After(reached) {
			reached = span[1]
		}
	}
	return gaps
}

// compressIdleTime narrows the gaps that would squeeze the steps. The axis must cover the steps.
func (a *axis) compressIdleTime(steps []*workflows.Step) {
	gaps := a.idleGaps(steps)
	slices.SortStableFunc(gaps, func(x, y gap) int { return cmp.Compare(y.length(), x.length()) })
	a.gaps = gaps[:min(len(gaps), maxGaps)]
	for len(a.gaps) > 0 {
		// A band is worth its distortion only if it at least halves its gap.
		shortest := len(a.gaps) - 1
		if width, scale := a.scale(); a.Idle() < a.Length() && float64(a.gaps[shortest].length())*scale >= 2*width {
			break
		}
		a.gaps = a.gaps[:shortest]
	}
}

// Idle returns the compressed time.
func (a axis) Idle() (total time.Duration) {
	for _, g := range a.gaps {
		total += g.length()
	}
	return total
}

// scale returns the percentages of the axis for one gap, and for a nanosecond outside the gaps.
func (a axis) scale() (perGap, perNanosecond float64) {
	count := float64(len(a.gaps))
	perGap = min(gapWidth, allGapsWidth/max(count, 1))
	return perGap, (100 - count*perGap) / float64(max(a.Length()-a.Idle(), 1))
}

// position returns the percentage of the axis that lies before t.
func (a axis) position(t time.Time) (percent float64) {
	perGap, perNanosecond := a.scale()
	outside := t.Sub(a.Begin)
	for _, g := range a.gaps {
		inside := min(max(t.Sub(g.begin), 0), g.length())
		outside -= inside
		percent += perGap * float64(inside) / float64(g.length())
	}
	return percent + perNanosecond*float64(outside)
}

// elapsedAt is the inverse of position, by bisection.
func (a axis) elapsedAt(percent float64) time.Duration {
	const roundingError = 1e-9
	low, high := time.Duration(0), a.Length()
	for low < high {
		if middle := high - (high-low)/2; a.position(a.Begin.Add(middle)) <= percent+roundingError {
			low = middle
		} else {
			high = middle - 1
		}
	}
	return low
}

// band marks a compressed gap.
type band struct {
	stretch
	Length time.Duration
}

// Bands returns one for each gap.
func (a axis) Bands() (bands []band) {
	for _, g := range a.gaps {
		bands = append(bands, band{a.stretch(g.begin, g.end, ""), g.length()})
	}
	return bands
}
