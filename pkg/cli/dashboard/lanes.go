package dashboard

import (
	"fmt"
	"strconv"
	"time"
)

// lanesPerPage is the number of rows on one page of a waterfall or a timeline.
const lanesPerPage = 200

// axis is the time that a waterfall or a timeline shows.
type axis struct {
	Begin, End time.Time
	// gaps are compressed, and do not overlap.
	gaps []gap
}

// cover widens the axis to include t.
func (a *axis) cover(t time.Time) {
	if t.IsZero() {
		return
	}
	if a.Begin.IsZero() || t.Before(a.Begin) {
		a.Begin = t
	}
	if t.After(a.End) {
		a.End = t
	}
}

// Length is never 0.
func (a axis) Length() time.Duration { return max(a.End.Sub(a.Begin), time.Microsecond) }

// Ticks returns the labels of the lines that divide the axis into quarters.
func (a axis) Ticks() []string {
	ticks := []string{"0"}
	var previous time.Duration
	for i := range 4 {
		elapsed := a.elapsedAt(25 * float64(i+1))
		label := duration(elapsed)
		if len(a.gaps) > 0 && label == duration(previous) { // after an idle hour, seconds vanish in the rounding
			label = "+" + duration(elapsed-previous)
		}
		ticks = append(ticks, label)
		previous = elapsed
	}
	return ticks
}

// stretch is a bar on an axis. From and To are percentages.
type stretch struct {
	From, To float64
	Class    string
}

func (a axis) stretch(begin, end time.Time, class string) stretch {
	const least = 0.5 // so that it can be seen
	from := min(a.position(begin), 100-least)
	return stretch{from, min(max(a.position(end), from+least), 100), class}
}

// X returns the attribute of SVG.
func (s stretch) X() string { return fmt.Sprintf("%.2f%%", s.From) }

// Width returns the attribute of SVG.
func (s stretch) Width() string { return fmt.Sprintf("%.2f%%", s.To-s.From) }

// lanesOf is like pageOf. Unless the request names a page, it returns the one with the row at the index chosen.
func lanesOf[T any](r *request, all []T, chosen int) (rows []T, pages lanePages) {
	from, err := strconv.Atoi(r.Get("page"))
	if err != nil {
		from = chosen / lanesPerPage * lanesPerPage
	}
	from = min(max(from, 0), len(all))
	pages = lanePages{From: from + 1, To: min(from+lanesPerPage, len(all)), Total: len(all)}
	if from > 0 {
		pages.Previous = r.With("page", strconv.Itoa(max(from-lanesPerPage, 0)))
	}
	if pages.To < len(all) {
		pages.Next = r.With("page", strconv.Itoa(pages.To))
	}
	return all[from:pages.To], pages
}

// lanePages is what the template "lane-pages" gets.
type lanePages struct {
	From, To, Total int
	Previous, Next  string
}
