package process

import "golang.org/x/sys/unix"

// The requests that read and write the settings of a terminal.
const getTermios, setTermios = unix.TCGETS, unix.TCSETS
