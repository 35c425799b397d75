package local

import (
	"errors"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/system/fileguard"
)

// A part whose files are lost refuses writes until the service ends. The service does not restart by itself, because the
// user may still be restoring files, and would not learn that the apps have lost their data.

// lostFiles returns the paths that were deleted or replaced while a part had them open, and logs each once. The caller
// holds l.mu.
func (l *local) lostFiles() (paths []string) {
	errs := []error{l.broker.checkFiles()}
	if l.traces != nil {
		errs = append(errs, l.traces.CheckFiles())
	}
	if jobs := l.jobs.Load(); jobs != nil {
		errs = append(errs, jobs.CheckFiles())
	}
	for _, port := range slices.Sorted(maps.Keys(l.servers)) {
		if redis, ok := l.servers[port].(*embeddedRedis); ok {
			errs = append(errs, redis.server.CheckFiles())
		}
	}
	for _, err := range errs {
		lost, ok := errors.AsType[*fileguard.LostError](err)
		if !ok {
			continue
		}
		paths = append(paths, lost.Path)
		if !slices.Contains(l.logged, lost.Path) {
			l.logged = append(l.logged, lost.Path)
			l.log.Error(lost.Error())
		}
	}
	return paths
}

// isSpent reports whether the service should make way for a new one: it has lost files and nobody uses it, or nobody
// can find it any more. The caller holds l.mu.
func (l *local) isSpent() bool {
	hasLostFiles := len(l.lostFiles()) > 0
	return hasLostFiles && l.users == 0 && l.clients() == 0 || l.lock.Check() != nil
}
