package embeddedredis

import (
	"container/heap"
	"slices"
	"strconv"
)

// name is a key with the number of its database.
type name struct {
	db  int
	key string
}

// key has what miniredis does not know about a key.
type key struct {
	name
	// deadline is when the key expires, in Unix milliseconds, or 0. The time to live in miniredis does
	// not run down; refresh sets it before a command needs it.
	deadline int64
	index    int // in keyspace.expiring
	size     int // in bytes, when it was last measured
	// stream is the value if it is a stream. miniredis then has an empty stream, for commands such
	// as TYPE, SCAN and DEL.
	stream *stream
}

// keyspace has all keys.
type keyspace struct {
	keys     map[name]*key
	expiring byDeadline
	watches  map[*watch]bool
	// streamSize and otherSize are the sums of the keys' sizes.
	streamSize, otherSize int
	// unmeasured has the keys that have changed since their size was measured, and grown the size of
	// the commands that changed them.
	unmeasured map[*key]bool
	grown      int
	// untrimmed is true if a stream has changed since the last trim.
	untrimmed bool
}

// watch has the keys of a client's WATCH.
type watch struct {
	keys    []name
	changed bool
}

func newKeyspace() keyspace {
	return keyspace{keys: make(map[name]*key), watches: make(map[*watch]bool), unmeasured: make(map[*key]bool)}
}

// touch makes the transactions fail that watch the key.
func (s *keyspace) touch(n name) {
	for w := range s.watches {
		w.changed = w.changed || slices.Contains(w.keys, n)
	}
}

func (s *keyspace) forget(n name) {
	if k := s.keys[n]; k != nil {
		s.setDeadline(k, 0)
		s.resize(k, 0)
		delete(s.unmeasured, k)
		delete(s.keys, n)
	}
}

// setStream replaces the key with a stream that does not expire.
func (s *keyspace) setStream(n name, value *stream) *key {
	s.forget(n)
	k := &key{name: n, stream: value}
	s.keys[n] = k
	s.resize(k, value.size)
	return k
}

// resize sets the size of a key's value. 0 removes the key from the sums.
func (s *keyspace) resize(k *key, size int) {
	if size > 0 {
		size += len(k.key) + keyOverhead
	}
	if k.stream != nil {
		s.streamSize += size - k.size
		s.untrimmed = true
	} else {
		s.otherSize += size - k.size
	}
	k.size = size
}

func (s *keyspace) setDeadline(k *key, deadline int64) {
	if k.deadline == deadline {
		return
	}
	if k.deadline != 0 {
		heap.Remove(&s.expiring, k.index)
	}
	if k.deadline = deadline; deadline != 0 {
		heap.Push(&s.expiring, k)
	}
}

// refresh tells miniredis how long a key has left to live.
func (d *database) refresh(n name) {
	if k := d.keys[n]; k != nil && k.deadline != 0 {
		d.ask(n.db, "PEXPIRE", n.key, strconv.FormatInt(k.deadline-d.now, 10))
	}
}

// observe reads what a write has made of a refreshed key.
func (d *database) observe(n name) (exists bool) {
	const missing = -2
	reply := d.ask(n.db, "PTTL", n.key)
	left, _ := strconv.ParseInt(reply[1:len(reply)-2], 10, 64) // PTTL cannot fail
	if k := d.keys[n]; left == missing || k != nil && k.stream != nil && d.ask(n.db, "TYPE", n.key) != "+stream\r\n" {
		d.forget(n)
	}
	if left == missing {
		return false
	}
	k := d.keys[n]
	if k == nil {
		k = &key{name: n}
		d.keys[n] = k
	}
	if k.stream == nil {
		d.unmeasured[k] = true
	}
	if left > 0 {
		d.setDeadline(k, d.now+left)
	} else {
		d.setDeadline(k, 0)
	}
	return true
}

// follow does the part of a successful write that observe cannot see.
func (d *database) follow(db int, command []string, names []name) {
	switch verb := command[0]; verb {
	case "HEXPIRE", "HEXPIREAT", "HSETEX":
		d.fieldsExpire = true
	case "RENAME", "RENAMENX", "MOVE", "COPY":
		if from := d.keys[names[0]]; from != nil && from.stream != nil {
			d.setStream(names[1], from.stream.clone())
		}
	case "FLUSHDB", "FLUSHALL":
		for n := range d.keys {
			if n.db == db || verb == "FLUSHALL" {
				d.forget(n)
				d.touch(n)
			}
		}
	case "SWAPDB":
		a, _ := strconv.Atoi(command[1]) // numbers, because the command has succeeded
		b, _ := strconv.Atoi(command[2])
		swapped := make(map[name]*key, len(d.keys))
		for n, k := range d.keys {
			if n.db == a || n.db == b {
				k.db = a + b - n.db
				d.touch(n)
				d.touch(k.name)
			}
			swapped[k.name] = k
		}
		d.keys = swapped
	}
}

// expire deletes the keys whose time has come. The journal gets a DEL for each, so it stays right
// if the clock is set back.
func (d *database) expire() {
	for len(d.expiring) > 0 && d.expiring[0].deadline <= d.now {
		n := d.expiring[0].name
		d.ask(n.db, "DEL", n.key)
		d.forget(n)
		d.touch(n)
		d.notify(n, expired)
		d.changes = append(d.changes, change{n.db, []string{"DEL", n.key}})
	}
}

// byDeadline is a heap of keys.
type byDeadline []*key

func (h byDeadline) Len() int           { return len(h) }
func (h byDeadline) Less(i, j int) bool { return h[i].deadline < h[j].deadline }

func (h byDeadline) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *byDeadline) Push(k any) {
	k.(*key).index = len(*h)
	*h = append(*h, k.(*key))
}

func (h *byDeadline) Pop() any {
	last := len(*h) - 1
	k := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return k
}
