package idleconn

// Supported is false on Windows, which has no cheap way to check a connection.
const Supported = false

func nothingToRead(uintptr, []byte) bool { return false }
