package process

import "os"

// Terminal is the user's terminal, for an app that gets a pseudo-terminal.
type Terminal struct {
	// In is the terminal's input.
	In *os.File
	// OnCtrlC is called for each Ctrl-C, and reports whether the app gets it. It must not block.
	OnCtrlC func() (forward bool)
}
