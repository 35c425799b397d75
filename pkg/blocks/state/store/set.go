package store

// Set has the open stores of an app. It is safe for concurrent use.
type Set interface {
	// Names returns the names of the stores.
	Names() []string
	// Acquire returns a store, or an *apierror.Error. A reload does not close the store before release is called.
	Acquire(name string) (s *Store, release func(), err error)
}
