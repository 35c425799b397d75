package sqlstate

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/unconfirmed"
)

var errRefused, errAborted = errors.New("refused"), errors.New("aborted")

// heldTable hands each commit to the test, which decides its result.
type heldTable chan heldCommit

type heldCommit struct {
	keys   string
	result chan error
}

func (heldTable) Check(context.Context, *Write) error { return nil }
func (heldTable) Aborted(err error) bool              { return errors.Is(err, errAborted) }
func (heldTable) Refused(err error) bool              { return errors.Is(err, errRefused) }

func (h heldTable) Execute(ctx context.Context, writes []Write, _ bool) ([]int, error) {
	var keys []string
	for _, w := range writes {
		keys = append(keys, w.Key)
		if w.NewETag != nil {
			*w.NewETag = "etag of " + w.Key
		}
	}
	c := heldCommit{strings.Join(keys, " "), make(chan error)}
	h <- c
	select {
	case err := <-c.result:
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type sharing struct {
	t       *testing.T
	sharer  *Sharer
	commits heldTable
	running heldCommit
}

// withSharing runs a test while the commit of an earlier transaction is running.
func withSharing(t *testing.T, name string, test func(*sharing)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			commits := make(heldTable, 10)
			s := &sharing{t: t, sharer: &Sharer{Writer: Writer{commits}}, commits: commits}
			s.begin(t.Context(), "first")
			s.running = <-commits
			test(s)
			synctest.Wait()
			require.Empty(t, commits, "nothing else is sent")
		})
	})
}

// begin starts a transaction with the fence id and one more row.
func (s *sharing) begin(ctx context.Context, id string) <-chan error {
	result := make(chan error, 1)
	go func() {
		etag, err := s.sharer.MultiFenced(ctx, []state.TransactionalStateOperation{
			state.SetRequest{Key: id, ETag: new("old")}, state.SetRequest{Key: id + "/row"},
		})
		if err == nil && etag != "etag of "+id {
			err = errors.New("got the " + etag)
		}
		result <- err
	}()
	synctest.Wait()
	return result
}

func (s *sharing) respond(keys string, err error) {
	c := <-s.commits
	require.Equal(s.t, keys, c.keys)
	c.result <- err
}

func TestSharer(t *testing.T) {
	const both = "a b a/row b/row"
	withSharing(t, "those that wait share the next commit", func(s *sharing) {
		b, a, began := s.begin(s.t.Context(), "b"), s.begin(s.t.Context(), "a"), time.Now()
		s.running.result <- nil
		s.respond(both, nil)
		require.NoError(s.t, errors.Join(<-a, <-b))
		require.Zero(s.t, time.Since(began))
	})
	withSharing(t, "a silent commit delays the next only briefly", func(s *sharing) {
		a, began := s.begin(s.t.Context(), "a"), time.Now()
		s.respond("a a/row", nil)
		require.NoError(s.t, <-a)
		require.Equal(s.t, maxWait, time.Since(began))
	})
	for name, failure := range map[string]error{"a conflict": ErrConflict, "a refused value": errRefused, "a deadlock": errAborted} {
		withSharing(t, name+" fails no other transaction", func(s *sharing) {
			a, b := s.begin(s.t.Context(), "a"), s.begin(s.t.Context(), "b")
			s.respond(both, failure)
			for range 2 {
				c := <-s.commits
				c.result <- map[string]error{"a a/row": ErrConflict}[c.keys]
			}
			require.ErrorIs(s.t, <-a, ErrConflict)
			require.NoError(s.t, <-b)
		})
	}
	withSharing(t, "a lost response fails all", func(s *sharing) {
		a, b := s.begin(s.t.Context(), "a"), s.begin(s.t.Context(), "b")
		s.respond(both, io.ErrUnexpectedEOF)
		require.ErrorIs(s.t, <-a, io.ErrUnexpectedEOF)
		require.ErrorIs(s.t, <-b, io.ErrUnexpectedEOF)
	})
	withSharing(t, "each caller can leave", func(s *sharing) {
		leader, cancelLeader := context.WithCancel(s.t.Context())
		member, cancelMember := context.WithCancel(s.t.Context())
		s.begin(leader, "a")
		b, c := s.begin(member, "b"), s.begin(s.t.Context(), "c")
		<-s.commits
		cancelMember()
		require.ErrorIs(s.t, <-b, context.Canceled)
		cancelLeader()
		require.ErrorIs(s.t, <-c, unconfirmed.Err)
	})
	withSharing(t, "a fence is not written twice in one commit", func(s *sharing) {
		one, two := s.begin(s.t.Context(), "a"), s.begin(s.t.Context(), "a")
		s.respond("a a/row", nil)
		s.respond("a a/row", nil)
		require.NoError(s.t, errors.Join(<-one, <-two))
	})
}
