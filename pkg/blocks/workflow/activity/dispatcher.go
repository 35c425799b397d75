package activity

import "sync"

// dispatcher has the unfinished tasks of the instances that this sidecar owns. It sends each task to a replica, queues the
// task while no replica has a free slot, and repeats it until there is a result.
type dispatcher struct {
	*environment
	// local is the executor of this sidecar. Besides being a replica, it keeps and delivers the results from all replicas,
	// so that the next owner of an instance finds a result that is not committed yet.
	local *executor
	// maxInputBytes limits inputBytes.
	maxInputBytes int64

	// mu also protects all groups, starts, endings, queues, lanes and feeders. Code that needs executor.mu too locks mu first.
	mu        sync.Mutex
	instances map[string]*group
	queues    map[queueKey]*queue
	// inputBytes is the size of the inputs that waiting tasks keep.
	inputBytes int64
	// waiting counts the starts without a goroutine, by target app and activity name.
	waiting map[queueKey]int
	// running counts the starts with a goroutine.
	running int
	// sent counts the unfinished attempts that each queue has sent to each replica.
	sent map[route]int
	// parkings has the tasks that their workers have not registered.
	parkings map[queueKey]*parking
}

func newDispatcher(env *environment, local *executor, maxInputBytes int64) *dispatcher {
	return &dispatcher{
		environment: env, local: local, maxInputBytes: maxInputBytes,
		instances: make(map[string]*group), queues: make(map[queueKey]*queue), waiting: make(map[queueKey]int), sent: make(map[route]int),
		parkings: make(map[queueKey]*parking),
	}
}
