package install

import "io/fs"

func protect(string, fs.FileInfo) (exposed bool) { return false }
