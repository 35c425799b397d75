package reopen

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/raised"
)

// The calls of the last turn look like a fan-out, but some may have lost a race after which the code has begun no step, and
// has only awaited another of them. In a fan-out, the code either needs a success, or fails without it in the same way. The
// winner of a race is neither: the code needs it, unless a loser's failure takes its place.

// maxWinners limits the successes and signals that are tested, the oldest first. Each takes up to two replays.
const maxWinners = 8

// findRace sets raced. removed has the calls whose failures the probe lacks.
func (p *probe) findRace(removed []call) error {
	events := slices.Concat(p.history, p.inbox)
	winners := slices.DeleteFunc(events[slices.Index(events, p.events[p.lastMove])+1:], func(e *event) bool { return !raised.IsSuccess(e) && !p.isSignal(e) })
	hasUnprobed := slices.ContainsFunc(p.calls, func(c call) bool { return !p.mayHaveLeft(c) })
	if len(removed) == 0 || len(p.calls) < 2 || len(winners) == 0 || p.ahead || !hasUnprobed {
		return nil
	}
	fatal, err := p.soleFatal(removed)
	if err != nil {
		return err
	}
	for _, winner := range winners[:min(len(winners), maxWinners)] {
		if p.raced, err = p.hasWon(winner, fatal); err != nil || p.raced {
			return err
		}
	}
	return nil
}

// soleFatal returns a failure that ends the code by itself, or none. It tries the quoted one, and that of the oldest call.
func (p *probe) soleFatal(removed []call) ([]*event, error) {
	oldest := slices.MinFunc(removed, func(a, b call) int { return a.beganAt - b.beganAt })
	for _, c := range removed {
		if c != oldest && c.endedAt != p.quoted {
			continue
		}
		if alone, err := p.failing(c); err != nil || p.reacts(p.idle, alone) {
			return p.failuresOf(c), err
		}
	}
	return nil, nil
}

// hasWon reports whether the code needs an event to reach its fatal failure, unless the other calls fail too.
func (p *probe) hasWon(winner *event, fatal []*event) (bool, error) {
	isWinner := func(e *event) bool { return e == winner }
	history, inbox := slices.DeleteFunc(slices.Clone(p.history), isWinner), slices.DeleteFunc(slices.Clone(p.inbox), isWinner)
	if len(fatal) > 0 {
		if alone, err := p.try(history, inbox, fatal); err != nil || alone.ends {
			return false, err
		}
	}
	all, err := p.try(history, inbox, p.failuresOf(p.calls...))
	return all.ends && !all.rejects, err
}
