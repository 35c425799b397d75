package sqlstate

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/unconfirmed"
)

const (
	// maxWait is how long a commit may keep the next one waiting. After that, the two run on different connections.
	maxWait = 5 * time.Millisecond
	// A shared commit has at most so many writes, and bytes in their values.
	maxSharedWrites, maxSharedBytes = 256, 1 << 20
)

// errNotShared says that a shared commit has not taken effect, and that its transactions may succeed alone.
var errNotShared = errors.New("the shared commit was rolled back")

// Sharer is a Writer whose fenced transactions share commits: those that arrive during one commit form the next.
type Sharer struct {
	Writer

	mu   sync.Mutex
	open *group // takes more transactions; may be nil
	last *group // the latest that was sent, until it has ended; may be nil
}

// group is the transactions of one commit. The caller of the first one sends it.
type group struct {
	// Sharer.mu protects these fields until the group is sent.
	fences []string
	writes []Write
	bytes  int
	sent   time.Time

	done chan struct{} // closed when err is set
	err  error
}

// MultiFenced implements the building block's FencedWriter. A conflict or a refused value fails only its own
// transaction. If the commit gets no response, all its transactions fail, and none is sent again.
func (s *Sharer) MultiFenced(ctx context.Context, operations []state.TransactionalStateOperation) (string, error) {
	writes, err := s.prepareAll(ctx, operations)
	if err != nil {
		return "", err
	}
	if len(writes) == 0 || !writes[0].Conditional() {
		return "", errors.New("the first operation of a fenced transaction needs an etag or first-write")
	}
	etag := new(string)
	writes[0].NewETag = etag

	g, before, leads := s.join(writes)
	if leads {
		s.lead(ctx, g, before)
	} else {
		select {
		case <-g.done:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	err = g.err
	if errors.Is(err, errNotShared) {
		_, err = s.execute(ctx, writes, true)
	}
	if err != nil {
		return "", err
	}
	return *etag, nil
}

// join adds a transaction to the open group, or else to a new one, which the caller must lead. before is the group that
// is running, or nil.
func (s *Sharer) join(writes []Write) (g, before *group, leads bool) {
	bytes := 0
	for i := range writes {
		bytes += len(writes[i].Value)
	}
	fence := writes[0].Key

	s.mu.Lock()
	defer s.mu.Unlock()
	g = s.open
	fits := g != nil && len(g.writes)+len(writes) <= maxSharedWrites && g.bytes+bytes <= maxSharedBytes
	// Where the ETag is the ID of the transaction, two writes of a key in one commit would both get the same.
	leads = !fits || slices.Contains(g.fences, fence)
	if leads {
		g = &group{done: make(chan struct{})}
		s.open = g
	}
	g.fences = append(g.fences, fence)
	g.writes = append(g.writes, writes...)
	g.bytes += bytes
	return g, s.last, leads
}

// lead waits for the commit before the group's, and then sends the group.
func (s *Sharer) lead(ctx context.Context, g, before *group) {
	if before != nil {
		timer := time.NewTimer(time.Until(before.sent.Add(maxWait)))
		select {
		case <-before.done:
		case <-timer.C:
		}
		timer.Stop()
	}
	runtime.Gosched() // transactions that are ready to run join the group

	s.mu.Lock()
	if s.open == g {
		s.open = nil
	}
	g.sent = time.Now()
	s.last = g
	s.mu.Unlock()

	g.err = unconfirmed.Err // it stays after a panic
	defer func() {
		s.mu.Lock()
		if s.last == g {
			s.last = nil
		}
		s.mu.Unlock()
		close(g.done)
	}()
	g.err = s.commit(ctx, g)
}

func (s *Sharer) commit(ctx context.Context, g *group) error {
	if len(g.fences) == 1 {
		_, err := s.execute(ctx, g.writes, true)
		return err
	}
	if ctx.Err() != nil { // the others have more time
		return errNotShared
	}
	sortForLocks(g.writes)
	_, err := s.Table.Execute(ctx, g.writes, true)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrConflict), s.Table.Refused(err), s.Table.Aborted(err):
		return errNotShared
	case errors.Is(err, context.Canceled): // the others have not cancelled anything
		return fmt.Errorf("a shared commit was canceled: %w", unconfirmed.Err)
	}
	return err
}
