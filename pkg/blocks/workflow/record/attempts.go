package record

import "github.com/hyperdapr/dapr/pkg/blocks/state"

// attemptsKey is the row of Instance.Attempts. It is apart from the metadata, which is never encrypted, because it quotes errors.
const attemptsKey = "attempts"

// writeAttempts returns the operation for the row of attempts, if a change needs one, and the row's value afterwards.
func (w *writer) writeAttempts(c *Change) (operations []state.Operation, after []byte) {
	switch {
	case len(c.Attempts) > 0:
		return []state.Operation{w.put(attemptsKey, c.Attempts)}, c.Attempts
	case c.Attempts == nil && !c.Reset:
		return nil, w.in.Attempts
	case w.in.hasAttempts:
		return []state.Operation{w.drop(attemptsKey)}, nil
	}
	return nil, nil
}
