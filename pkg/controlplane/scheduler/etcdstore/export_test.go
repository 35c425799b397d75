package etcdstore

import "time"

// SetLeaseTime sets how long the store may be silent before it loses its place in the election.
func (s *Store) SetLeaseTime(d time.Duration) { s.lease = d }
