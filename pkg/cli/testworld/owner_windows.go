package testworld

import "io/fs"

// isOwn returns true, because each user has a temporary folder of their own.
func isOwn(fs.DirEntry) bool { return true }
