package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
)

// compare measures the sidecars of b and those of other in turns, so that a change in the load of the
// machine meets both. It prints the medians of the turns, and then the start and the memory of both.
func (b *bench) compare(ctx context.Context, other *bench, out io.Writer) error {
	ours, err := b.startSide(ctx)
	if err != nil {
		return err
	}
	theirs, err := other.startSide(ctx)
	if err != nil {
		return err
	}
	rows := [][]string{{"", "connections", "CPU µs/request", "the other", "difference", "requests/s", "the other", "difference",
		"p50 µs", "the other", "p99 µs", "the other"}}
	for i, g := range ours.groups {
		others := theirs.groups[i].subjects
		for _, s := range g.subjects {
			j := slices.IndexFunc(others, func(other subject) bool { return other.title == s.title })
			title := g.title + ": " + s.title
			if j < 0 || s.baseline == "" || !b.only.MatchString(title) { // only sidecars have a baseline
				continue
			}
			for _, connections := range b.connections {
				fmt.Fprintf(b.progress, "%s, %d connections\n", title, connections)
				turns, err := b.alternate(ctx, [2]subject{s, others[j]}, connections)
				if err != nil {
					return fmt.Errorf("%s, %d connections: %w", title, connections, err)
				}
				rows = append(rows, slices.Concat(
					[]string{title, strconv.Itoa(connections)},
					difference("%.1f", turns.cpu()), difference("%.0f", turns.rate()), turns.latency(50), turns.latency(99),
				))
			}
		}
	}
	sizes, err := compareFootprints(ours, theirs)
	if err != nil {
		return err
	}
	var text strings.Builder
	table(&text, rows)
	text.WriteString("\n")
	table(&text, sizes)
	_, err = io.WriteString(out, text.String())
	return err
}

// side is one of the two builds in a comparison.
type side struct {
	ready    time.Duration // the median
	idle     memory
	groups   []group
	sidecars []named // whose memory is reported
}

// startSide measures the start of a sidecar, and starts the groups that compare measures.
func (b *bench) startSide(ctx context.Context) (side, error) {
	ready, idle, err := b.startUp(ctx)
	if err != nil {
		return side{}, err
	}
	groups, sidecars, err := b.groups(ctx)
	if err != nil {
		return side{}, err
	}
	if slices.ContainsFunc([]string{actorCallTitle, reminderTitle}, b.only.MatchString) {
		s, err := b.startServices(ctx, "actors")
		if err != nil {
			return side{}, err
		}
		actors, err := b.actorGroups(ctx, s, groups)
		if err != nil {
			return side{}, err
		}
		groups = append(groups, actors...)
	}
	steps, err := b.stepGroups(ctx, groups)
	return side{ready: median(ready), idle: idle, groups: append(groups, steps...), sidecars: sidecars}, err
}

// compareFootprints returns a table of the time to ready and the private memory of both sides.
func compareFootprints(ours, theirs side) ([][]string, error) {
	line := func(title string, our, their float64) []string {
		return append([]string{title}, difference("%.1f", [2]float64{our, their})...)
	}
	const mib = 1 << 20
	rows := [][]string{
		{"", "this", "the other", "difference"},
		line("ready after, ms", ours.ready.Seconds()*1000, theirs.ready.Seconds()*1000),
		line("private MiB, idle", float64(ours.idle)/mib, float64(theirs.idle)/mib),
	}
	for i, s := range ours.sidecars {
		our, err := memoryOf(s.pid())
		if err != nil {
			return nil, err
		}
		their, err := memoryOf(theirs.sidecars[i].pid())
		if err != nil {
			return nil, err
		}
		rows = append(rows, line("private MiB at the end, "+s.name, float64(our)/mib, float64(their)/mib))
	}
	return rows, nil
}

// inTurns returns the CPU time of a request in µs, and the requests in a second, of both subjects.
func (b *bench) inTurns(ctx context.Context, pair [2]subject, connections int) (cpu, rate [2]float64, err error) {
	turns, err := b.alternate(ctx, pair, connections)
	if err != nil {
		return cpu, rate, err
	}
	return turns.cpu(), turns.rate(), nil
}

// pairedTurns has the turns of two subjects.
type pairedTurns [2][]row

// alternate measures two subjects in turns.
func (b *bench) alternate(ctx context.Context, pair [2]subject, connections int) (turns pairedTurns, err error) {
	for round := range max(b.duration/b.turn, 1) + 1 {
		for i, s := range pair {
			r, err := measureSubject(ctx, s, connections, b.turn)
			if err != nil {
				return turns, err
			}
			if round > 0 { // the first one warms up
				turns[i] = append(turns[i], r)
			}
		}
	}
	return turns, nil
}

// cpu returns the CPU time of a request in µs.
func (t pairedTurns) cpu() [2]float64 {
	return t.medians(func(r row) float64 { return float64(r.cpu) / float64(time.Microsecond) })
}

// rate returns the requests in a second.
func (t pairedTurns) rate() [2]float64 {
	return t.medians(func(r row) float64 { return r.load.perSecond() })
}

// latency returns a percentile of the time of a request in µs.
func (t pairedTurns) latency(percent int) []string {
	both := t.medians(func(r row) float64 { return float64(r.load.percentile(percent).Microseconds()) })
	return []string{fmt.Sprintf("%.0f", both[0]), fmt.Sprintf("%.0f", both[1])}
}

// medians returns each subject's median of a figure of its turns.
func (t pairedTurns) medians(figure func(row) float64) (both [2]float64) {
	for i, turns := range t {
		figures := make([]float64, len(turns))
		for j, r := range turns {
			figures[j] = figure(r)
		}
		both[i] = median(figures)
	}
	return both
}

func median[T cmp.Ordered](values []T) T { return slices.Sorted(slices.Values(values))[len(values)/2] }

// difference returns two values, and the first one's difference in percent of the second.
func difference(format string, v [2]float64) []string {
	return []string{fmt.Sprintf(format, v[0]), fmt.Sprintf(format, v[1]), fmt.Sprintf("%+.0f %%", 100*(v[0]/v[1]-1))}
}
