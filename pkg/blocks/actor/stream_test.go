package actor

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnAnswerCountsWhenTheStreamEndsRightAfterIt(t *testing.T) {
	for range 200 {
		s := &eventStream{out: make(chan *toApp), ended: make(chan struct{})}
		done := make(chan error)
		go func() {
			err := s.roundTrip(t.Context(), "1", "add", new(toApp))
			done <- err
		}()
		<-s.out
		reply, _ := s.waiting.Load("1")
		reply.(chan *fromApp) <- new(fromApp)
		close(s.ended)
		require.NoError(t, <-done)
	}
}
