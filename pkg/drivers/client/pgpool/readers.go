package pgpool

import "context"

// readerSlots returns how many connections Read may use. A pool of one has to share it.
func readerSlots(connections int32) int32 { return max(1, connections-max(1, connections/4)) }

// Read calls do, which uses one connection at a time and may be slow. Such calls wait for each other, so that they leave
// a quarter of the pool to writes. do must not call Read.
func Read[T any](ctx context.Context, p *Pool, do func() (T, error)) (none T, _ error) {
	select {
	case p.readers <- struct{}{}:
		defer func() { <-p.readers }()
		return do()
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// callsPerConnection is above 1 for a driver that uses Read, so that writes can pass the reads that wait there.
const callsPerConnection = 4

// SizeWithReaders returns how many calls a driver that uses Read should have in flight.
func (p *Pool) SizeWithReaders() int { return callsPerConnection * p.Size() }
