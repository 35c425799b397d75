// Package signals prepares the signals of tests that start programs.
package signals

import (
	"os"
	"os/signal"
	"syscall"
)

// RestoreDefaults makes programs that the test starts end on SIGHUP and SIGINT.
// Without it they ignore these signals when the test was started with nohup or as
// a background job of a script. Call it once, before the first program starts.
func RestoreDefaults() {
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			// A child gets the default for every signal that its parent handles. The
			// test itself goes on ignoring the signal: nobody reads the channel.
			signal.Notify(make(chan os.Signal, 1), s) //nolint:forbidigo // a context would end the test
		}
	}
}
