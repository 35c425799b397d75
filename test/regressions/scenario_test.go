package regressions

import (
	"math/rand/v2"
	"slices"
)

// A scenario is an app, its surroundings and its work. All of it follows from a seed.
type scenario struct {
	settings
	flows []flow
}

type settings struct {
	Theme, Language, Store string
	// Connections is the size of each pool for PostgreSQL.
	Connections int
	// DistanceMS is added to each round trip to the store and the broker.
	DistanceMS  int
	MemoryLimit string
	// TimeoutSeconds and Retries are the policy of all components. Zero means none.
	TimeoutSeconds, Retries int
	// Outage is "", "silence" or "reset" of the store and the broker, or "control plane".
	Outage        string
	OutageSeconds int
	// Backlog makes the app submit all orders before it starts its handlers and its workflow worker.
	Backlog bool
}

// A flow is a number of equal orders. The apps read it as JSON.
type flow struct {
	// Via is how an order reaches its handler: one of the carriers or of the shapes of workflows.
	Via string `json:"via"`
	// Count orders are submitted in groups of Wave, at StartMS and then every GapMS.
	Count   int `json:"count"`
	Wave    int `json:"wave"`
	StartMS int `json:"startMs"`
	GapMS   int `json:"gapMs"`
	// Steps is the number of a workflow's activities, children or events.
	Steps int `json:"steps"`
	// Bids has the value of each event of a poll, which returns the highest.
	Bids []int `json:"bids"`
	// The handler performs Width operations at once, each with Bytes of data. A "send" to the web service, an SQL
	// "query" and a "sleep" take LatencyMS. The others are "save" and "transact".
	Operation string `json:"operation"`
	Width     int    `json:"width"`
	Bytes     int    `json:"bytes"`
	LatencyMS int    `json:"latencyMs"`
	// Declines makes the handler fail after its operations. An event then becomes a dead letter, and a job is dropped.
	Declines bool `json:"declines"`
}

var (
	carriers = []string{"direct", "invoke", "actor", "reminder", "topic", "job"}
	shapes   = []string{"chain", "fanout", "children", "saga", "approval", "entity"}
)

// A theme puts one kind of stress on a scenario. Their number is odd, so consecutive seeds pair each with both languages.
var themes = []struct {
	name  string
	apply func(*scenario, dice)
}{
	{"batch of workflows", func(s *scenario, d dice) {
		s.Store = pick(d, "redis", "postgresql")
		s.DistanceMS = d.between(200, 600)
		if s.Store == "postgresql" {
			s.DistanceMS /= 50 // a connection has one call in flight, whereas Redis takes any number
		}
		f := d.burst(pick(d, "chain", "approval"), "sleep", d.between(500, 1500))
		f.Steps = 1
		s.flows = []flow{f}
	}},
	{"backlog", func(s *scenario, d dice) {
		s.Backlog = true
		s.flows = slices.DeleteFunc(s.flows, func(f flow) bool { return slices.Contains([]string{"invoke", "actor", "reminder"}, f.Via) })
		s.flows = append(s.flows, d.burst(pick(d, "topic", "job"), pick(d, "save", "send"), d.between(50, 400)))
		// What a poll sees is certain only if its events precede the worker.
		s.flows = append(s.flows, d.events("poll", 30), d.events("poll", 8), d.events("entity", 30))
	}},
	{"large data", func(s *scenario, d dice) {
		s.MemoryLimit = pick(d, "128MiB", "256MiB", "512MiB")
		for _, operation := range []string{"send", "save"} {
			f := d.burst(pick(d, carriers...), operation, 1)
			f.Width = d.between(10, 40)
			f.Bytes = d.between(300_000, 1_200_000)
			f.LatencyMS = d.between(500, 3000)
			s.flows = append(s.flows, f)
		}
	}},
	{"mixed latencies", func(s *scenario, d dice) {
		s.TimeoutSeconds = d.between(3, 6)
		s.Retries = 0
		quick := d.steady("direct", "send", 1, 15)
		quick.LatencyMS = 0
		slow := d.burst(pick(d, "direct", "invoke", "topic"), "send", d.between(60, 150))
		slow.Count *= 3
		slow.GapMS = d.between(4000, 7000)
		slow.LatencyMS = d.between(500, 1500)
		s.flows = append(s.flows, quick, slow)
	}},
	{"outage", func(s *scenario, d dice) {
		s.Store = pick(d, "redis", "postgresql")
		s.Outage = pick(d, "silence", "silence", "reset", "control plane")
		s.OutageSeconds = d.between(5, 15)
		s.TimeoutSeconds = d.between(1, 3)
		s.Retries = d.between(4, 6)
		s.flows = append(s.flows, d.steady("direct", "save", d.between(5, 25), 15), d.steady(pick(d, carriers...), "transact", 2, 15))
	}},
	{"busy neighbor", func(s *scenario, d dice) {
		s.TimeoutSeconds = 0
		reports := d.steady("direct", "query", s.Connections, d.between(6, 9))
		reports.LatencyMS = d.between(1500, 2500)
		s.flows = append(s.flows, reports, d.burst(pick(d, carriers...), "sleep", d.between(20, 200)))
	}},
	{"burst", func(s *scenario, d dice) {
		s.Store = pick(d, "redis", "postgresql")
		s.DistanceMS = d.between(20, 200)
		for _, via := range []string{"direct", pick(d, carriers...)} {
			s.flows = append(s.flows, d.burst(via, pick(d, "save", "transact"), d.between(100, 600)))
		}
	}},
}

// newScenario draws a little work of every kind, and applies a theme.
func newScenario(seed uint64) scenario {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	theme := themes[seed%uint64(len(themes))]
	s := scenario{settings: settings{
		Theme:          theme.name,
		Language:       []string{"javascript", "python"}[seed%2],
		Store:          pick(d, "sqlite", "redis", "postgresql"),
		Connections:    d.between(4, 10),
		DistanceMS:     pick(d, 0, 2, 10),
		MemoryLimit:    pick(d, "off", "256MiB", "1GiB"),
		TimeoutSeconds: pick(d, 0, 0, 10, 30),
		Retries:        pick(d, 0, 0, 3),
	}}
	for _, via := range slices.Concat(carriers, shapes) {
		s.flows = append(s.flows, d.flow(via))
	}
	for _, via := range []string{"topic", "job"} {
		f := d.flow(via)
		f.Operation = "sleep"
		f.LatencyMS = d.between(0, 3000)
		f.Declines = true
		s.flows = append(s.flows, f)
	}
	theme.apply(&s, d)
	return s
}

type dice struct{ *rand.Rand }

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

func (d dice) between(least, most int) int { return least + d.IntN(most-least+1) }

// flow draws a few small orders.
func (d dice) flow(via string) flow {
	return flow{
		Via: via, Count: d.between(1, 3), Wave: 1, StartMS: d.between(0, 4000), GapMS: d.between(0, 2000), Steps: d.between(1, 4),
		Operation: pick(d, "save", "transact", "send", "sleep"), Width: d.between(1, 3), Bytes: pick(d, 10, 1000, 20_000), LatencyMS: pick(d, 0, 50, 500),
	}
}

// events draws workflows that each get up to this many events through raise-or-start.
func (d dice) events(shape string, most int) flow {
	f := d.flow(shape)
	f.Steps = d.between(2, most)
	// The last bid is the highest, because events after the last one with an effect may start another instance.
	f.Bids = append(d.Perm(f.Steps-1), f.Steps)
	return f
}

// burst draws orders that arrive at once.
func (d dice) burst(via, operation string, count int) flow {
	f := d.flow(via)
	f.Operation = operation
	f.Count, f.Wave = count, count
	f.Width = 1
	return f
}

// steady draws orders that arrive at a constant rate.
func (d dice) steady(via, operation string, perSecond, seconds int) flow {
	f := d.burst(via, operation, perSecond*seconds)
	f.Wave = 1
	f.StartMS = 0
	f.GapMS = 1000 / perSecond
	return f
}
