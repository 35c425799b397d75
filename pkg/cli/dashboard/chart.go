package dashboard

import (
	"fmt"
	"math"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

// chart has the paths of an SVG of 1000 by 100.
type chart struct {
	Line, Area string
	// Top is the value at the upper edge, and Span the time from the left edge to the right one.
	Top  float64
	Unit string
	Span time.Duration
}

// plot draws one value of the points. The line has a gap where no page was open.
func plot(points []traffic.Point, unit string, value func(traffic.Point) float64) chart {
	c := chart{Top: 1, Unit: unit, Span: 30 * time.Second}
	if len(points) == 0 {
		return c
	}
	end := points[len(points)-1].At
	c.Span = max(c.Span, end.Sub(points[0].At))
	for _, p := range points {
		c.Top = max(c.Top, roundUp(value(p)*1.1))
	}
	var from, x float64
	for i, p := range points {
		x = 1000 - 1000*end.Sub(p.At).Seconds()/c.Span.Seconds()
		command := "L"
		if i == 0 || p.At.Sub(points[i-1].At) > traffic.Window {
			command, from = "M", x
		}
		step := fmt.Sprintf("%s%.0f %.1f", command, x, 100-100*value(p)/c.Top)
		c.Line, c.Area = c.Line+step, c.Area+step
		if i == len(points)-1 || points[i+1].At.Sub(p.At) > traffic.Window {
			c.Area += fmt.Sprintf("V100H%.0fZ", from)
		}
	}
	return c
}

// roundUp returns the next of 1, 2, 5, 10, 20 and so on.
func roundUp(v float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(max(v, 1))))
	for _, step := range []float64{1, 2, 5} {
		if v <= step*power {
			return step * power
		}
	}
	return 10 * power
}
