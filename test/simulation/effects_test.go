package simulation

import (
	"strings"
	"time"

	sdk "github.com/dapr/durabletask-go/task"

	"github.com/hyperdapr/dapr/test/helpers/sdkmock"
)

// The story of a turn that starts a detached workflow, sends an event and continues as new.

const (
	payoutSuffix = "-payout"
	// slowTurnTime is how long the first turn after a payout takes.
	slowTurnTime = 2 * time.Second
)

// pay starts a payout that has the same result as its starter, and sends the event that the next execution waits for.
func pay(ctx *sdk.WorkflowContext, rest program) {
	id := string(ctx.ID)
	sdkmock.Detach(ctx, id+payoutSuffix, workflowOf(id), toJSON(program{Results: []string{rest.result()}}))
	sdkmock.SendEvent(ctx, id, signal, toJSON(signal))
}

// payAndContinue pays in the second of three executions that share a turn. A suspension or a fault aborts that turn after the
// payment, so the turn is repeated. The workflow cannot end without its event, and no history may have an event twice.
func (s *story) payAndContinue() {
	w := s.world
	p := s.adopt(program{Steps: []step{
		{Op: opSleep, Time: time.Second}, {Op: opContinue}, {Op: opContinue, Pays: true}, {Op: opDawdle}, {Op: opWait, Time: -1}, {Op: opSleep, Time: time.Second},
	}})
	s.changeTree(func(t *tree) { t.raisedByEvent = true })
	s.launch(p)
	hasPaid := func() bool { return w.ledger.get(s.id+payoutSuffix) != nil }
	s.expect(notStarted, func() string { return unless(hasPaid() || w.ledger.get(s.id) == nil, "the payout of %s", s.id) })
	await(promptBound, hasPaid)
	if hasPaid() && s.chance(70) {
		time.Sleep(s.between(0, slowTurnTime/2))
		s.suspend()
	}
}

// isPurgedPayout reports whether purges, which end deduplication, explain all repeated starts of a payout.
func (in *instance) isPurgedPayout() bool {
	return strings.HasSuffix(in.id, payoutSuffix) && in.starts <= len(in.purges)+1
}
