package boltfile

import "os"

// unlock has nothing to do, because closing the file ends its lock.
func unlock(*os.File) {}
