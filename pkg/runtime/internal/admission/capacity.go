package admission

import (
	"math"
	"slices"
	"time"
)

// Limited is implemented by a driver that knows how many calls it can have in flight, such as the size of its pool.
type Limited interface {
	// MaxInFlight is called for each call of the component, so it must be cheap and must not block. Its result may
	// change at any time. 0 means that the number is unknown.
	MaxInFlight() int
}

// Adaptive is a Limited driver whose limit follows the speed of its server. The queue adds no limit of its own, because
// only the driver can tell a slow server from calls that wait for a lock.
type Adaptive interface {
	Limited
	// AdaptsToServer is a marker, which nobody calls.
	AdaptsToServer()
}

const (
	// A call is slow if it uses more than slowShare of its timeout.
	slowShare = 0.2
	// A congestion can begin when calls use congestedShare of their timeout. That is early, because under ten times its
	// capacity a server has got 2 s of work by the time that a call takes 200 ms.
	congestedShare = 0.04
	// fewCalls are so few calls in flight that they hardly wait for each other. Slow calls never cause a lower limit.
	fewCalls = 4
	// keepUnloaded is how long a quick call shows how fast the server can be. Even a lone call is slow while other replicas
	// congest the server.
	keepUnloaded = time.Minute
	// keepLimit is how long the limit outlasts the last late response, because calls may be quick only thanks to it.
	keepLimit = 30 * time.Second
	// smoothing is the weight of the latest call in an average.
	smoothing = 1.0 / 8
)

// latency notices that calls wait for each other in the driver or the server. That happens if a server is slower than
// its driver assumes, or if the driver declares no limit.
type latency struct {
	// usual is the average time until a recent response, and share is the average share of the timeout that this has used.
	usual time.Duration
	share float64
	// unloaded is the shortest recent duration of a call that began among few others, and unloadedAt is when that call began.
	unloaded   time.Duration
	unloadedAt time.Time
	// lastQuick is when the latest call began that was not slow.
	lastQuick time.Time
	// target is how long calls should take until congestedUntil.
	target         time.Duration
	congestedUntil time.Time
}

// observe notes the end of a call.
func (l *latency) observe(s Slot, took time.Duration, responded bool) {
	share := 0.0
	if s.timeout > 0 {
		share = float64(took) / float64(s.timeout)
	}
	overtaken := l.lastQuick.Sub(s.Start) > period
	switch {
	case share > slowShare && overtaken:
		// The server was quick for a later call, so this one had a cause of its own, such as a locked row.
		l.congestedUntil = time.Time{}
		return
	case !responded:
		// Only late responses show a congestion. Timeouts may come from one topic or row that hangs, whose calls would then
		// fill the limit.
		return
	case share <= slowShare && s.Start.After(l.lastQuick):
		l.lastQuick = s.Start
	}
	isOutdated := s.Start.Sub(l.unloadedAt) > keepUnloaded
	if s.inFlight <= fewCalls && (took <= l.unloaded || isOutdated) {
		l.unloaded = took
		l.unloadedAt = s.Start
	}
	l.usual += time.Duration(smoothing * float64(took-l.usual))
	l.share += smoothing * (share - l.share)

	isLate := min(share, l.share) > congestedShare
	harmless := l.unloaded + min(l.unloaded, max(0, s.timeout-l.unloaded)/4)
	if isLate && l.usual > harmless && s.inFlight > fewCalls {
		l.target = max(s.timeout/2, harmless)
		l.congestedUntil = s.Start.Add(took + keepLimit)
	}
}

// limit returns how many calls may be in flight, by Little's law. For example, a congested server that responds to 40
// calls a second gets 100 at a time, so that each takes 2.5 s of its 5 s.
func (l *latency) limit(t *throughput, now time.Time) int {
	if now.After(l.congestedUntil) {
		return math.MaxInt
	}
	return max(fewCalls, int(t.perSecond()*l.target.Seconds()))
}

// period is the interval in which throughput is measured. It is also about the longest wait of a request under a
// lasting overload.
const period = 500 * time.Millisecond

// throughput counts the responses of a component in each of the last periods.
type throughput struct {
	began  time.Time // the start of the current period
	counts [8]int    // the current period first
}

func (t *throughput) advance(now time.Time) {
	passed := int(min(now.Sub(t.began)/period, time.Duration(len(t.counts))))
	if passed <= 0 {
		return
	}
	copy(t.counts[passed:], t.counts[:])
	clear(t.counts[:passed])
	t.began = now.Add(-now.Sub(t.began) % period)
}

// best returns the most responses in one recent period, and at least 1. The estimate is optimistic on purpose: a short
// pause of the server must not refuse requests that will succeed.
func (t *throughput) best() int { return max(1, slices.Max(t.counts[:])) }

// steady reports whether both of the last two complete periods had responses.
func (t *throughput) steady() bool { return t.counts[1] > 0 && t.counts[2] > 0 }

// perSecond returns the average over all recent periods.
func (t *throughput) perSecond() float64 {
	sum := 0
	for _, n := range t.counts {
		sum += n
	}
	return float64(sum) / (period.Seconds() * float64(len(t.counts)))
}
