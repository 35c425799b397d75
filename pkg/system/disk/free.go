package disk

// This file tells how much room a disk has.

// Free returns how many bytes this user can still write to the disk that holds path.
func Free(path string) (uint64, error) { return free(path) }
