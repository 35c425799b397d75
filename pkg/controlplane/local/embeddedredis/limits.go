package embeddedredis

import (
	"cmp"
	"fmt"
	"slices"
)

// Limits has sizes in bytes. 0 means the default.
type Limits struct {
	// Data is how much the streams can hold together, and how much all other keys can. When it is
	// reached, writes that need more room fail. The limits are separate so that a subscriber can
	// still take a lock and save state when its topics are full. The default is 256 MiB.
	Data int
	// History is how much the streams keep of the entries that all their groups have processed,
	// for groups that are created later. The default is 32 MiB.
	History int
}

const (
	defaultData, defaultHistory = 256 << 20, 32 << 20
	// These are estimates of the memory that a key and a string need besides their bytes.
	keyOverhead, stringOverhead = 400, 32
)

func sizeOf(strings []string) int {
	size := 0
	for _, s := range strings {
		size += len(s) + stringOverhead
	}
	return size
}

func (d *database) size() int { return d.streamSize + d.otherSize }

// measure updates the sizes of keys. That takes as long as the keys are large, so not each write does it.
func (d *database) measure() {
	for k := range d.unmeasured {
		size, _ := decode(d.ask(k.db, "MEMORY", "USAGE", k.key)).(int)
		d.resize(k, size)
	}
	d.unmeasured, d.grown = make(map[*key]bool), 0
}

// refusal returns why a command may not run, or nil. As in Redis, a script that has changed
// something runs to its end: half of a transaction would be worse than a little more data.
func (d *database) refusal(verb string) error {
	if d.admitted || len(d.changes) > 0 || !d.writes(verb) {
		return nil
	}
	_, onStream := streamCommands[verb]
	switch {
	case d.unwritable != nil:
		return d.unwritable
	case verb == "XADD" && d.streamSize >= d.limits.Data:
		return fmt.Errorf("OOM the embedded Redis is full: it keeps at most %d MiB of events, and most wait in the topic %q. "+
			"Run all apps that subscribe to it, delete it with redis-cli, or use a Redis server", d.limits.Data>>20, d.largestStream())
	case onStream || needsNoRoom[verb] || d.otherSize+d.grown < d.limits.Data:
		return nil
	}
	if d.measure(); d.otherSize >= d.limits.Data {
		return fmt.Errorf("OOM the embedded Redis is full: it keeps at most %d MiB of keys. Delete some, or use a Redis server", d.limits.Data>>20)
	}
	return nil
}

func (d *database) largestStream() string {
	largest := new(key)
	for _, k := range d.keys {
		if k.stream != nil && k.size > largest.size {
			largest = k
		}
	}
	return largest.key
}

// trim removes the oldest processed entries that exceed Limits.History. A busy stream does not
// take the share of a quiet one.
func (d *database) trim() {
	if !d.untrimmed || d.streamSize <= d.limits.History || d.unwritable != nil {
		return
	}
	type history struct {
		name
		entries []*entry
		size    int
	}
	var all []history
	for n, k := range d.keys {
		if k.stream != nil {
			entries, size := k.stream.processed()
			all = append(all, history{n, entries, size})
		}
	}
	slices.SortFunc(all, func(a, b history) int { return cmp.Compare(a.size, b.size) })
	left := d.limits.History
	for i, h := range all {
		remove := []string{"XDEL", h.key}
		for share := left / (len(all) - i); h.size > share; h.entries = h.entries[1:] {
			h.size -= h.entries[0].size()
			remove = append(remove, h.entries[0].String())
		}
		left -= h.size
		if len(remove) > 2 {
			d.run(&caller{db: h.db}, remove)
		}
	}
	d.untrimmed = false
}
