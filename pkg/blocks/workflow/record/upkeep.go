package record

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// listSteps is how many batches of stale entries a list repairs. If there are more, it scans.
	listSteps = 4
	// upkeepEvery is how many entries a sidecar writes between two runs of the upkeep.
	upkeepEvery = 256
	// upkeepPause is the least time between two runs, and upkeepRetry that after an error.
	upkeepPause, upkeepRetry = time.Second, 10 * time.Second
	// sampleSize is how many instances of one kind a sample compares with their entries.
	sampleSize = 32
	// recheckAfter is how long a rolling update is expected to go on after a write that has not kept the index.
	recheckAfter = 5 * time.Minute
)

// upkeep is the state of the work that keeps the index right.
type upkeep struct {
	wanted  chan struct{} // has room for one request to KeepIndex
	written atomic.Uint64 // entries
	foreign atomic.Bool   // a repair has met an instance whose writer has not kept the index
	wrong   atomic.Int64  // the entries that a verification has marked, until KeepIndex has logged them
	// sampled is where the next sample begins, or nil for the start of the list.
	sampled atomic.Pointer[instanceindex.Position]

	verification verification
}

func newUpkeep() upkeep {
	return upkeep{wanted: make(chan struct{}, 1), verification: verification{turn: make(chan struct{}, 1)}}
}

func (u *upkeep) request() {
	goroutine.Wake(u.wanted)
}

// noteWrite requests the upkeep for the first entry that this sidecar has written, and then regularly.
func (u *upkeep) noteWrite() {
	if u.written.Add(1)%upkeepEvery == 1 {
		u.request()
	}
}

// noteWrong requests the upkeep for entries that disagreed with their rows.
func (u *upkeep) noteWrong(entries int) {
	u.wrong.Add(int64(entries))
	u.request()
}

// KeepIndex brings the instances that other programs have written into the index, until ctx ends. It works only after
// commits and lists. Without it, lists do that work in small parts, and scan until it is done.
func (s *Store) KeepIndex(ctx context.Context, log *slog.Logger) {
	// This work is not the app's traffic: a list of the dashboard is enough to cause it.
	ctx = symptom.MarkIntrospection(ctx)
	var recheck <-chan time.Time
	for failing := false; ; {
		work := s.catchUpWholly
		isRecheck := false
		select {
		case <-ctx.Done():
			return
		case <-s.upkeep.wanted:
		case <-recheck:
			work, isRecheck = s.recheck, true
		}
		index, err := s.index(ctx)
		if index != nil {
			err = work(ctx, index)
		}
		pause := upkeepPause
		if err != nil && ctx.Err() == nil {
			if !failing {
				log.Warn("the index of workflow instances cannot be brought up to date, so lists may be slow", "error", err)
			}
			pause = upkeepRetry
			s.upkeep.request()
		}
		failing = err != nil
		if failing && isRecheck { // The request repairs only the entries that are marked already.
			recheck = time.After(recheckAfter)
		}
		if n := s.upkeep.wrong.Swap(0); n > 0 {
			log.Warn("the index of workflow instances disagreed with the state store, as it does after a restore or an upgrade, and is repaired from the stored instances", "instances", n)
		}
		if s.upkeep.foreign.Swap(false) && s.missesWrites() {
			recheck = time.After(recheckAfter)
		}
		backoff.Sleep(ctx, pause)
	}
}

// missesWrites reports whether the store can overlook that another program has changed an instance.
func (s *Store) missesWrites() bool {
	store, _ := s.backend.ActorStore()
	return store.Index != nil
}

// reindex compares all instances with their entries, and repairs those that differ.
func (s *Store) reindex(ctx context.Context) error {
	if err := s.backend.ReindexActors(ctx, s.actorType, metadataKey); err != nil {
		return err
	}
	index, _ := s.index(ctx)
	if index == nil {
		return nil
	}
	if err := beginComparison(ctx, index); err != nil {
		return err
	}
	// If this fails or the caller gives up, lists scan, and KeepIndex goes on and reports the error.
	if s.catchUpWholly(ctx, index) != nil {
		s.upkeep.request()
	}
	return nil
}

func beginComparison(ctx context.Context, index instanceindex.Index) error {
	if verified, ok := index.(verifiedIndex); ok {
		return verified.verifyAll(ctx)
	}
	return nil
}

// currentIndex returns the index if it can be brought up to date quickly. Otherwise it returns nil.
func (s *Store) currentIndex(ctx context.Context) instanceindex.Index {
	index, _ := s.index(ctx)
	if index == nil {
		return nil
	}
	if s.missesWrites() && s.sample(ctx, index) != nil {
		return nil
	}
	done, _ := s.catchUp(ctx, index, listSteps) // KeepIndex reports the error
	if !done || s.upkeep.foreign.Load() {
		s.upkeep.request()
	}
	if !done {
		return nil
	}
	return index
}

func (s *Store) catchUpWholly(ctx context.Context, index instanceindex.Index) error {
	_, err := s.catchUp(ctx, index, math.MaxInt)
	return err
}

// catchUp repairs at most a number of batches of stale entries, and reports whether that were all.
func (s *Store) catchUp(ctx context.Context, index instanceindex.Index, steps int) (done bool, err error) {
	for range steps {
		marks, more, err := index.Stale(ctx)
		if err == nil && len(marks) > 0 {
			err = s.repair(ctx, index, marks)
		}
		if err != nil || !more {
			return err == nil, err
		}
	}
	return false, nil
}

func (s *Store) repair(ctx context.Context, index instanceindex.Index, marks []instanceindex.Mark) error {
	repairs := make([]instanceindex.Repair, len(marks))
	err := each(ctx, len(marks), func(ctx context.Context, i int) error {
		entry, row, err := s.readEntry(ctx, marks[i].ID)
		foreign := entry != nil && !signed(row)
		repairs[i] = instanceindex.Repair{Mark: marks[i], Entry: entry}
		if foreign {
			s.upkeep.foreign.Store(true)
		}
		return err
	})
	if err != nil {
		return err
	}
	return index.Repair(ctx, repairs)
}

// sample compares the next few unfinished instances with their entries. If another program has changed one, it may
// have changed any, so all are checked again.
func (s *Store) sample(ctx context.Context, index instanceindex.Index) error {
	r := unfinishedEntries()
	if from := s.upkeep.sampled.Swap(nil); from != nil {
		r.From = *from
	}
	hits, err := index.Read(ctx, r, sampleSize+1)
	if err != nil {
		return err
	}
	if len(hits) > sampleSize {
		s.upkeep.sampled.Store(&hits[sampleSize].Position)
		hits = hits[:sampleSize]
	}
	var missed atomic.Bool
	err = each(ctx, len(hits), func(ctx context.Context, i int) error {
		entry, row, err := s.readEntry(ctx, hits[i].ID)
		foreign := entry != nil && !signed(row)
		if foreign && (entry.Status != hits[i].Status || entry.Order != hits[i].Order) {
			missed.Store(true)
		}
		return err
	})
	if err != nil || !missed.Load() {
		return err
	}
	return s.backend.ReindexActors(ctx, s.actorType, metadataKey)
}

// recheck repairs the entry of each instance whose last writer has not kept the index. Lists use the index meanwhile.
func (s *Store) recheck(ctx context.Context, index instanceindex.Index) error {
	for token := ""; ; {
		page, err := s.backend.ListActors(ctx, s.actorType, metadataKey, instanceindex.Batch, token)
		if err != nil {
			return err
		}
		var ids []string
		for _, item := range page.Items {
			if !signed(item.Data) {
				ids = append(ids, item.Key)
			}
		}
		if len(ids) > 0 {
			if err := index.Mark(ctx, ids); err != nil {
				return err
			}
			if err := s.catchUpWholly(ctx, index); err != nil {
				return err
			}
		}
		if token = page.Token; token == "" {
			s.upkeep.foreign.Store(false) // these instances are no reason for another round
			return nil
		}
	}
}
