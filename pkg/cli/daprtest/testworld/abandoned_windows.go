package testworld

import "io/fs"

// belongsToUser returns true, because each user has a temporary directory of their own.
func belongsToUser(fs.DirEntry) bool { return true }
