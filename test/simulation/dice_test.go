package simulation

import (
	"math/rand/v2"
	"sync"
	"time"
)

// dice makes the random choices. Each story and each fault has its own, so that the order in which goroutines run does
// not change what they choose.
type dice struct {
	mu     sync.Mutex
	source *rand.Rand
}

func newDice(seed uint64) *dice { return &dice{source: rand.New(rand.NewPCG(seed, 0))} }

func (d *dice) split() *dice { return newDice(uint64(d.number(0, 1<<30))) }

// number includes both ends.
func (d *dice) number(least, most int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return least + d.source.IntN(most-least+1)
}

func (d *dice) chance(percent int) bool { return d.number(1, 100) <= percent }

func (d *dice) between(least, most time.Duration) time.Duration {
	return least + (most-least)/10_000*time.Duration(d.number(0, 10_000))
}

func pick[T any](d *dice, choices ...T) T { return choices[d.number(0, len(choices)-1)] }
