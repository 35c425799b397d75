package scheduler

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/system/fileguard"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// progressDelay is how long progress updates are collected into a batch, if no client waits for a write.
	progressDelay = 10 * time.Millisecond
	// fullDelay is the backoff delay before the scheduler retries writing progress to a full store.
	fullDelay = time.Second
	// maxWaitingWrites is the limit for the changes that wait for the store, in bytes.
	maxWaitingWrites = 256 << 20
)

var errExists = errors.New("the job exists")

// A write is a change that a client waits for.
type write struct {
	key       string
	job       *entry // nil deletes
	overwrite bool
	// repeats is the definition of a stored job whose progress this write keeps, or empty.
	repeats string
	// unhurried delays the write like a progress update, so that it can share another write's sync.
	unhurried bool
	// imported frees the write from the quota of its namespace, because a backup must fit again.
	imported bool
	// optional limits the write to half of that quota. See schedulerapi.SetOptional.
	optional bool

	reserved int64 // bytes
	existed  bool
	err      error // errExists, or one with a status
	request  *request
}

func (w *write) size() int { return max(w.job.size(), len(w.key)+entryOverhead) }

// A request is the writes of one call of commit.
type request struct {
	open int
	done chan struct{}
}

func (w *write) finish(err error) {
	w.err = err
	if w.request.open--; w.request.open == 0 {
		close(w.request.done)
	}
}

// commit returns nil when each write has its result. After an error, the writes may still take effect.
func (e *engine) commit(ctx context.Context, writes ...*write) error {
	if len(writes) == 0 {
		return nil
	}
	r, size := &request{open: len(writes), done: make(chan struct{})}, 0
	for _, w := range writes {
		w.request = r
		size += w.size()
	}
	e.mu.Lock()
	if !e.mayWait(writes[0], int64(size)) {
		e.mu.Unlock()
		return status.Error(codes.ResourceExhausted, "too many changes wait for the scheduler's storage; try again later")
	}
	e.writes = append(e.writes, writes...)
	for _, w := range writes {
		e.writesSize.add(namespaceOf(w.key), int64(w.size()))
	}
	e.mu.Unlock()
	if writes[0].unhurried {
		goroutine.Wake(e.hasProgress)
	} else {
		goroutine.Wake(e.hasWrites)
	}
	select {
	case <-r.done:
		return nil
	case <-e.stopped:
		return errNotServing
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

// mayWait reports whether the queue has room for a request of some bytes, which begins with w. The new jobs of one
// namespace never fill it, so other namespaces and deletions get in.
func (e *engine) mayWait(w *write, size int64) bool {
	if w.job == nil || w.imported {
		return e.writesSize.total+size <= maxWaitingWrites
	}
	namespace := namespaceOf(w.key)
	return e.writesSize.used(namespace)+size <= e.writesSize.share(namespace, maxWaitingWrites)
}

// deleteKeys returns how many of the jobs existed.
func (e *engine) deleteKeys(ctx context.Context, keys ...string) (deleted int, err error) {
	writes := make([]*write, len(keys))
	for i, key := range keys {
		writes[i] = &write{key: key}
	}
	if err := e.commit(ctx, writes...); err != nil {
		return 0, err
	}
	for _, w := range writes {
		if w.err != nil {
			err = w.err
		} else if w.existed {
			deleted++
		}
	}
	return deleted, err
}

// deletePrefix deletes one batch at a time, so that the writes of others get their turn. spare may be nil.
func (e *engine) deletePrefix(ctx context.Context, prefix string, spare func(key string) bool) (deleted int, err error) {
	var keys []string
	for job := range e.scan(prefix, "") {
		keys = append(keys, job.key)
	}
	// A finished job that the store still has would come back after a crash.
	e.mu.Lock()
	for key := range e.unstored {
		if strings.HasPrefix(key, prefix) && e.find(key) == nil {
			keys = append(keys, key)
		}
	}
	e.mu.Unlock()
	if spare != nil {
		keys = slices.DeleteFunc(keys, spare)
	}
	for part := range slices.Chunk(keys, MaxBatchChanges) {
		n, err := e.deleteKeys(ctx, part...)
		if deleted += n; err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// A batch is what one call of the store gets.
type batch struct {
	jobs     map[string]*entry // by key: a state that nobody changes, or nil to delete
	size     int
	writes   []*write
	progress []string // the keys that were unstored
}

func (b *batch) fits(size int) bool {
	return len(b.jobs) == 0 || len(b.jobs) < MaxBatchChanges && b.size+size <= MaxBatchSize
}

// keepWriting is the only caller of Store.Apply. All that arrives during one call goes into the next.
func (e *engine) keepWriting(ctx context.Context) error {
	var delay <-chan time.Time
	var paused, wasFull bool
	for turn := 0; ; {
		select {
		case <-e.stopped:
			return e.writeLastProgress(ctx)
		case <-e.hasProgress:
			if delay == nil {
				delay = time.After(progressDelay)
			}
			continue
		case <-delay:
			delay, paused = nil, false
		case <-e.hasWrites:
		}
		if !paused {
			delay = nil // this batch takes what the delay was for
		}
		turn++
		b := e.nextBatch(!paused, turn%2 == 0)
		err := e.apply(ctx, b)
		if err != nil && !isRefusal(err) {
			return err
		}
		if err != nil && len(b.progress) > 0 {
			delay, paused = time.After(fullDelay), true
		}
		if errors.Is(err, ErrFull) && !wasFull {
			e.log.Error("Jobs cannot be added. Those that exist still fire", "error", err)
		}
		if len(b.jobs) > 0 {
			wasFull = errors.Is(err, ErrFull)
		}
	}
}

func isRefusal(err error) bool {
	return errors.Is(err, ErrFull) || errors.Is(err, ErrTooLarge) || fileguard.IsLost(err)
}

// refusalStatus returns what a client is told about a refusal of the store.
func refusalStatus(err error) error {
	if fileguard.IsLost(err) {
		return status.Error(codes.Internal, "the scheduler cannot store jobs, because "+err.Error())
	}
	return status.Error(codes.ResourceExhausted, err.Error())
}

func (e *engine) writeLastProgress(ctx context.Context) error {
	for {
		b := &batch{jobs: map[string]*entry{}}
		e.mu.Lock()
		e.takeProgress(b)
		e.mu.Unlock()
		if err := e.apply(ctx, b); err != nil || len(b.jobs) == 0 {
			return err
		}
	}
}

// nextBatch lets writes and progress take turns in going first, so that neither can keep the other out.
func (e *engine) nextBatch(withProgress, progressFirst bool) *batch {
	e.mu.Lock()
	defer e.mu.Unlock()
	b := &batch{jobs: make(map[string]*entry, min(len(e.writes)+len(e.unstored), MaxBatchChanges))}
	if withProgress && progressFirst {
		e.takeProgress(b)
	}
	e.takeWrites(b)
	if withProgress && !progressFirst {
		e.takeProgress(b)
	}
	if len(e.writes) > 0 || withProgress && len(e.unstored) > 0 {
		goroutine.Wake(e.hasWrites)
	}
	return b
}

func (e *engine) takeProgress(b *batch) {
	for key := range e.unstored {
		if _, taken := b.jobs[key]; taken {
			continue
		}
		job := e.find(key)
		size := max(job.size(), len(key))
		if !b.fits(size) {
			return
		}
		if job != nil {
			job = new(*job)
		}
		b.jobs[key], b.size, b.progress = job, b.size+size, append(b.progress, key)
		delete(e.unstored, key)
		e.storing++
	}
	if len(e.unstored) == 0 && len(b.progress) > 0 {
		e.unstored = map[string]struct{}{} // a map that was large stays slow to range over
	}
}

func (e *engine) takeWrites(b *batch) {
	// The growth of each write counts against the later ones of the batch. It is counted permanently when it is stored.
	defer func() {
		for _, w := range b.writes {
			if w.reserved > 0 {
				e.space.count(w.job, -w.reserved)
			}
		}
	}()
	for len(e.writes) > 0 {
		w := e.writes[0]
		// Two changes of one key share a batch only if the store takes or refuses both alike.
		earlier, taken := b.jobs[w.key]
		replaces := w.overwrite && w.repeats == ""
		if taken && (earlier == nil || !replaces) || !b.fits(w.size()) {
			return
		}
		e.writes[0], e.writes = nil, e.writes[1:]
		e.writesSize.add(namespaceOf(w.key), -int64(w.size()))

		old := e.find(w.key)
		_, unstored := e.unstored[w.key]
		growth := int64(w.job.size() - old.size())
		w.existed = old != nil || e.unreadable[w.key]
		continues := old != nil && old.encoded == w.repeats && e.firesAgain(old)
		switch {
		case w.job == nil && !w.existed && !unstored:
			w.finish(nil)
		case w.job != nil && old != nil && !w.overwrite:
			w.finish(errExists)
		case continues && old.definition().expiry == w.job.definition().expiry:
			w.finish(nil)
		default:
			// Apps register a job with a relative ttl again in order to keep it, so only its expiry changes. A job
			// that is firing starts over, or else a handler that registers it would get the same firing for ever.
			if continues && old.in != nil {
				w.job.progress, w.job.due = old.progress, old.due
			}
			if err := e.admitGrowth(w, growth); err != nil {
				w.finish(err)
				continue
			}
			b.jobs[w.key], b.size, b.writes = w.job, b.size+w.size(), append(b.writes, w)
		}
	}
}

// apply stores a batch, and then lets its writes take effect. It returns the store's error.
func (e *engine) apply(ctx context.Context, b *batch) error {
	if len(b.jobs) == 0 {
		return nil
	}
	changes := make([]Change, 0, len(b.jobs))
	for key, job := range b.jobs {
		change := Change{Key: key}
		if job != nil {
			change.Value = job.encode()
		}
		changes = append(changes, change)
	}
	putErr := e.store.Apply(ctx, changes)
	deleteErr := putErr
	if isRefusal(putErr) { // deleting is how a user makes room
		deletions := slices.DeleteFunc(changes, func(c Change) bool { return c.Value != nil })
		if len(deletions) > 0 && len(deletions) < len(b.jobs) {
			deleteErr = e.store.Apply(ctx, deletions)
		}
	}
	if deleteErr != nil && !isRefusal(deleteErr) {
		return deleteErr
	}
	e.settle(b, putErr, deleteErr)
	return putErr
}

func (e *engine) settle(b *batch, putErr, deleteErr error) {
	refusal := func(key string) error {
		if b.jobs[key] == nil {
			return deleteErr
		}
		return putErr
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.storing = 0
	for _, key := range b.progress {
		if refusal(key) != nil {
			e.unstored[key] = struct{}{}
		}
	}
	now := e.clock.Now()
	for _, w := range b.writes {
		if err := refusal(w.key); err != nil {
			w.finish(refusalStatus(err))
			continue
		}
		delete(e.unreadable, w.key)
		if w.job == nil {
			e.remove(w.key)
		} else {
			e.addToCapture(w.job)
			e.insert(w.job)
			e.enqueue(w.job, now)
		}
		w.finish(nil)
	}
}
