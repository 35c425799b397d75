package signals

import (
	"context"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"
)

// WatchLoad calls observe whenever the process has spent another interval of CPU time in user mode, until ctx ends.
// The load is the number of cores that it has used since the last call, with the kernel's time. The timer counts CPU
// time, so it never wakes an idle process. Child processes do not inherit it.
func WatchLoad(ctx context.Context, interval time.Duration, observe func(load float64)) {
	expired := make(chan os.Signal, 1)
	signal.Notify(expired, unix.SIGVTALRM)
	defer signal.Stop(expired)
	defer setCPUTimer(0)
	for {
		began := time.Now()
		before := usedCPU()
		setCPUTimer(interval)
		select {
		case <-expired:
			observe(float64(usedCPU()-before) / float64(time.Since(began)))
		case <-ctx.Done():
			return
		}
	}
}

// setCPUTimer asks for one SIGVTALRM after so much CPU time, or for none if that is 0.
func setCPUTimer(after time.Duration) {
	// In a sandbox that refuses the call, no load is ever observed, and so the sidecar keeps all processors.
	_, _ = unix.Setitimer(unix.ItimerVirtual, unix.MakeItimerval(0, after))
}

func usedCPU() time.Duration {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
