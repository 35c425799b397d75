package driver

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// This file cuts a bulk request into the parts that a driver sends in one round trip. Each part is one call of
// BulkGet, BulkSet or BulkDelete with a time limit of its own, and has no key twice.
//
// BulkSet and BulkDelete execute every entry that they can. They return errors.Join of a contrib.BulkStoreError for
// each entry that has failed, or any other error if the whole part may have failed.

// A bulk request is split into parts of at most this many entries and bytes, unless the driver declares other BatchLimits.
const (
	defaultEntries = 1000
	defaultBytes   = 2 << 20
)

// inFlight is how many requests a server without batches gets at the same time.
const inFlight = 64

// BatchLimits says what a driver can do in one round trip. A field that is 0 has its default.
type BatchLimits struct {
	// Reads and Writes are the most entries of a part. The default is 1000.
	Reads, Writes int
	// Bytes is the most that the keys and values of a part with several entries have. The default is 2 MiB.
	Bytes int
	// Parallel is how many parts are sent at the same time. The default is 1.
	Parallel int
}

// BatchLimiter is a driver with other limits than the default ones. The building block calls it once, after Init.
type BatchLimiter interface{ BatchLimits() BatchLimits }

// OneByOne is embedded by a driver whose server has no batches.
type OneByOne struct{}

// BatchLimits implements BatchLimiter.
func (OneByOne) BatchLimits() BatchLimits {
	return BatchLimits{Reads: 1, Writes: 1, Parallel: inFlight}
}

// BatchLimitsOf returns the limits of a driver, with the defaults.
func BatchLimitsOf(driver any) (l BatchLimits) {
	if limiter, ok := driver.(BatchLimiter); ok {
		l = limiter.BatchLimits()
	}
	return BatchLimits{
		Reads: cmp.Or(l.Reads, defaultEntries), Writes: cmp.Or(l.Writes, defaultEntries),
		Bytes: cmp.Or(l.Bytes, defaultBytes), Parallel: cmp.Or(l.Parallel, 1),
	}
}

// BatchRounds returns the first request for each key, then the second one for each key that has one, and so on.
func BatchRounds[R interface{ GetKey() string }](requests []R) (rounds [][]R) {
	seen := make(map[string]int, len(requests))
	for _, r := range requests {
		round := seen[r.GetKey()]
		seen[r.GetKey()]++
		if round == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[round] = append(rounds[round], r)
	}
	return rounds
}

// CutBatches returns parts with at most that many entries and bytes. A larger entry is a part of its own.
func CutBatches[R any](requests []R, entries, bytes int, size func(*R) int) (parts [][]R) {
	start, sum := 0, 0
	for i := range requests {
		own := size(&requests[i])
		if full := i-start == entries || sum+own > bytes; full && i > start {
			parts = append(parts, requests[start:i:i])
			start, sum = i, 0
		}
		sum += own
	}
	return append(parts, requests[start:])
}

// EachBatch calls send for the parts, with at most parallel calls at a time. It starts no more after one has returned
// false, and reports whether all have returned true.
func EachBatch[R any](parts [][]R, parallel int, send func([]R) bool) bool {
	var next atomic.Int64
	var stopped atomic.Bool
	work := func() {
		for !stopped.Load() {
			i := int(next.Add(1)) - 1
			if i >= len(parts) {
				return
			}
			if !send(parts[i]) {
				stopped.Store(true)
			}
		}
	}
	var others sync.WaitGroup
	for range min(parallel, len(parts)) - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
	return !stopped.Load()
}
