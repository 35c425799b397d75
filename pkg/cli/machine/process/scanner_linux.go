package process

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/procfs"
)

// snapshotTTL is how long a snapshot stays valid without a scan. It is far shorter than the system takes to use a process ID again.
const snapshotTTL = 5 * time.Second

// scanner finds the processes of runs. Each scan lists /proc, but skips the processes that a snapshot shows to belong
// to something else. So the runs of a session read the files of an unrelated process once, and not for each scan.
// The zero value is ready for use, and is safe for concurrent use.
type scanner struct {
	mu sync.Mutex
	// snapshot has the processes that each scan since the first has listed, and listed is the time of the last one.
	snapshot map[int]origin
	listed   time.Time
}

// origin is what a process has inherited from the run that has started it, if any.
type origin struct {
	group int
	// env is nil unless it has a runMarker.
	env []byte
}

// find lists the running processes of a run.
func (s *scanner) find(f Footprint) (app, sidecar []int, err error) {
	pids, err := s.candidates(f)
	if err != nil {
		return nil, nil, fmt.Errorf("list processes: %w", err)
	}
	for _, pid := range pids {
		_, group, alive := look(pid)
		if !alive {
			continue
		}
		which, ok := f.belongs(group, func() bool { return f.marks(pid) })
		switch {
		case !ok:
		case which == AppPart:
			app = append(app, pid)
		default:
			sidecar = append(sidecar, pid)
		}
	}
	return app, sidecar, nil
}

// candidates returns the processes that may belong to a run: those that did in the snapshot, and all newer ones.
func (s *scanner) candidates(f Footprint) ([]int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pids, err := otherProcesses()
	if err != nil {
		return nil, err
	}
	if time.Since(s.listed) > snapshotTTL {
		s.snapshot = originsOf(pids)
	}
	s.listed = time.Now()
	maps.DeleteFunc(s.snapshot, func(pid int, _ origin) bool { // a new process may get the ID of one that has ended
		_, isListed := slices.BinarySearch(pids, pid)
		return !isListed
	})
	return slices.DeleteFunc(pids, func(pid int) bool {
		o, isKnown := s.snapshot[pid]
		// The snapshot may show one of the run's two programs just after its fork, with the origin of this process.
		if !isKnown || pid == f.App || pid == f.Sidecar {
			return false
		}
		_, belongs := f.belongs(o.group, func() bool { return f.isIn(o.env) })
		return !belongs
	}), nil
}

func originsOf(pids []int) map[int]origin {
	origins := make(map[int]origin, len(pids))
	for _, pid := range pids {
		_, group, _ := look(pid)
		env, _ := readEnvironment(pid) // that of another user's process cannot be read
		if !bytes.Contains(env, []byte(runMarker)) {
			env = nil
		}
		origins[pid] = origin{group, env}
	}
	return origins
}

// otherProcesses lists all processes except this one, in ascending order.
func otherProcesses() ([]int, error) {
	procs, err := procfs.AllProcs()
	self := os.Getpid()
	pids := make([]int, 0, len(procs))
	for _, proc := range procs {
		if proc.PID != self {
			pids = append(pids, proc.PID)
		}
	}
	slices.Sort(pids)
	return pids, err
}

// marks reports whether a process has the run's id in its environment.
func (f Footprint) marks(pid int) bool {
	env, err := readEnvironment(pid)
	return err == nil && f.isIn(env)
}

func (f Footprint) isIn(env []byte) bool { return bytes.Contains(env, []byte(f.Run)) }
