package boltstore

// OpenOn is Open with the decisions of a system.
var OpenOn = open

// Syncs reports whether a commit calls Sync.
func (s *Store) Syncs() bool { return !s.db.NoSync }
