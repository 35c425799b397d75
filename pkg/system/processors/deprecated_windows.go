package processors

import (
	"syscall"
	"time"
)

// used returns the CPU time of the process.
func used() time.Duration {
	var created, ended, kernel, user syscall.Filetime
	self, _ := syscall.GetCurrentProcess()
	_ = syscall.GetProcessTimes(self, &created, &ended, &kernel, &user) // the process may read its own times
	const unit = 100 * time.Nanosecond
	since := func(t syscall.Filetime) time.Duration {
		return time.Duration(uint64(t.HighDateTime)<<32|uint64(t.LowDateTime)) * unit
	}
	return since(kernel) + since(user)
}
