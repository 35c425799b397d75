package retry

import "cmp"

// question asks whether a retry holds a failed or open call of an instance with an error.
type question struct {
	p *probe
	c call
	// batch is set for the casesOfTheCode, and is nil if few calls have the name of this one.
	batch *batch
}

// holdCase is a row of the rule that answers a question. The first row that applies decides.
type holdCase struct {
	name    string
	applies func(question) (bool, error)
	held    bool
	// check, unless it is nil, can refuse the whole retry.
	check func(question) error
}

// casesOfTheRecord come first, because they need no further replay.
var casesOfTheRecord = []holdCase{
	{name: "a retry policy pauses it", applies: known(question.isInPause), check: question.checkPause},
	{name: "a worker still runs it", applies: known(question.stillRuns)},
	{name: "it is in a sliding window", applies: known(question.isInWindow)},
	{name: "it is in a large fan-out", applies: known(question.isInLargeFanOut)},
	{name: "the request names it", applies: known(question.isNamed)},
}

// casesOfTheCode depend on how the code reacts in replays. The last one always applies.
var casesOfTheCode = []holdCase{
	{name: "the replays have run out", applies: known(question.mustBeTestedLater), held: true},
	{name: "the code waits for it", applies: question.isAwaited, check: question.finalRefusal},
	{name: "it is held already", applies: known(question.isPostponed), held: true},
	{name: "it is a child that cannot continue", applies: known(question.isFinal), held: true},
	{name: "it has failed, and can start later", applies: known(question.hasFailedAndCanWait), held: true},
	{name: "the code has gone on, and it cannot start later", applies: known(question.isPassedForGood), held: true},
	{name: "the code has stopped waiting for it", applies: question.wasAwaited, held: true},
	{name: "it runs in the background", applies: known(always), check: question.checkBackground},
}

// holds returns Step.Held for a failed or open call of an instance with an error.
func (p *probe) holds(c call) (bool, error) {
	row, err := p.caseOf(c)
	return row.held, err
}

// caseOf returns the row that decides about a call. The error is that of a replay, or a refusal.
func (p *probe) caseOf(c call) (holdCase, error) {
	q := question{p: p, c: c}
	row, found, err := q.firstOf(casesOfTheRecord)
	if err != nil || found {
		return row, err
	}
	if q.batch, err = p.batchOf(c); err != nil {
		return holdCase{}, err
	}
	p.withBatch[c.Begun] = p.isJudgedWithBatch(c, q.batch)
	row, _, err = q.firstOf(casesOfTheCode)
	return row, err
}

// firstOf returns the first of some rows that applies, with the result of its check.
func (q question) firstOf(rows []holdCase) (_ holdCase, found bool, _ error) {
	for _, row := range rows {
		applies, err := row.applies(q)
		if err != nil {
			return holdCase{}, false, err
		}
		if !applies {
			continue
		}
		if row.check != nil {
			err = row.check(q)
		}
		return row, true, err
	}
	return holdCase{}, false, nil
}

// known adapts a condition that needs no replay, and so cannot fail.
func known(condition func(question) bool) func(question) (bool, error) {
	return func(q question) (bool, error) { return condition(q), nil }
}

func always(question) bool { return true }

func (q question) id() int32 { return q.c.Begun.GetEventId() }

func (q question) isInPause() bool { return q.p.isPause(q.c.Begun) }

// stillRuns reports whether a worker has the activity, which a stall does not stop.
func (q question) stillRuns() bool {
	isOpen := q.c.isActivity() && q.c.Failure == nil
	return q.p.progress.Ended == nil && isOpen && !q.p.Attempts[q.id()].Paused()
}

func (q question) isInWindow() bool { return !q.needsWait() && q.p.ahead }

func (q question) isInLargeFanOut() bool {
	return !q.needsWait() && !q.hasGoneOn() && len(q.p.calls) > maxTested
}

func (q question) isNamed() bool { return q.c.isActivity() && q.c.Name() == q.p.start }

// mustBeTestedLater reports whether the test of the call is left to the next turns, which start it if the code waits for it.
func (q question) mustBeTestedLater() bool {
	return q.p.exceedsReplays(q.c, q.batch) && q.p.canHold(q.c)
}

func (q question) isAwaited() (bool, error) { return q.p.waitsForCall(q.c, q.batch) }

func (q question) isPostponed() bool { return q.p.Attempts[q.id()].Postponed() }

func (q question) isFinal() bool { return q.finalRefusal() != nil }

func (q question) hasFailedAndCanWait() bool { return q.c.Failure != nil && q.p.canHold(q.c) }

func (q question) isPassedForGood() bool { return q.hasGoneOn() && !q.p.canHold(q.c) }

func (q question) wasAwaited() (bool, error) { return q.p.hasWaitedForCall(q.c, q.batch) }

// needsWait reports whether only a wait of the code can start the call, or make it refuse the retry.
func (q question) needsWait() bool { return q.isPostponed() || q.isFinal() }

// hasGoneOn reports whether the code has begun a step in a later turn than the call, or is about to.
func (q question) hasGoneOn() bool { return q.p.isPassed(q.c) || q.p.idle.steps > 0 }

// finalRefusal returns the refusal of a child that cannot continue, or nil.
func (q question) finalRefusal() error { return q.p.final[q.id()] }

// checkPause refuses a call in a pause of its retry policy if it may have lost a race. Nothing can hold it, because the SDK
// itself begins the next attempt.
func (q question) checkPause() error {
	p := q.p
	losesNow := p.progress.Ended != nil && p.idle.steps > 0 && len(p.lateSignals()) > 0
	if losesNow || p.rivalOf(q.c) >= 0 {
		return p.refusal(q.c)
	}
	return nil
}

// checkBackground refuses a call that seems to run in the background, if its retry policy hides a wait. If the end of the
// instance has stopped it, a compensation may also have undone it in advance.
func (q question) checkBackground() error {
	p := q.p
	alone, err := p.failingCall(q.c, q.batch)
	hidesWait := q.hasGoneOn() && alone.blindPauses > p.idle.blindPauses
	mayBeUndone := p.progress.Ended != nil && p.compensatesSince(q.c.beganAt)
	if hidesWait || mayBeUndone {
		return cmp.Or(err, p.undecidable(q.c))
	}
	return err
}
