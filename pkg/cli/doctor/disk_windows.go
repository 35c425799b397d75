package doctor

import "io/fs"

// ownerOf returns false: Windows has no numeric user ids.
func ownerOf(fs.FileInfo) (int, bool) { return 0, false }

// writable always returns true: Windows decides by access lists.
func writable(string) bool { return true }
