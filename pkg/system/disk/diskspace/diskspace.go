// Package diskspace tells how much room a disk has.
package diskspace

// Free returns how many bytes this user can still write to the disk that holds path.
func Free(path string) (uint64, error) { return free(path) }
