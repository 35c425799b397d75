package embeddedredis

import (
	"slices"
	"strconv"
	"time"
)

// A snapshot has these commands for what no command of Redis can restore. Clients cannot send them,
// because the names of their commands are turned into upper case.
const (
	restoreStream   = "stream"   // key, last ID, number of added entries
	restoreGroup    = "group"    // key, name, last ID
	restoreConsumer = "consumer" // key, group, name, seen, active
	restorePending  = "pending"  // key, group, consumer, ID, time, count
	restoreField    = "field"    // key, field, milliseconds to live
)

// snapshot calls add with records that create the current data.
func (d *database) snapshot(add func(record)) {
	for _, k := range d.keys {
		emit := func(verb string, args ...string) {
			add(record{d.now, []change{{k.db, append([]string{verb, k.key}, args...)}}})
		}
		if k.stream != nil {
			k.stream.snapshot(emit)
		} else {
			d.snapshotValue(k.name, emit)
		}
		if k.deadline != 0 {
			emit("PEXPIREAT", decimal(k.deadline))
		}
	}
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

func (d *database) snapshotValue(n name, emit func(verb string, args ...string)) {
	inParts := func(verb string, values []string) {
		for part := range slices.Chunk(values, 100) {
			emit(verb, part...)
		}
	}
	switch db := d.mini.DB(n.db); db.Type(n.key) {
	case "string":
		value, _ := db.Get(n.key) // the type is right, here and below
		emit("SET", value)
	case "hash":
		fields, _ := db.HKeys(n.key)
		var values []string
		for _, f := range fields {
			values = append(values, f, db.HGet(n.key, f))
		}
		inParts("HSET", values)
		for _, f := range fields {
			if ttl := db.HTTL(n.key, f); ttl > 0 {
				emit(restoreField, f, decimal(ttl.Milliseconds()))
			}
		}
	case "list":
		values, _ := db.List(n.key)
		inParts("RPUSH", values)
	case "set":
		values, _ := db.Members(n.key)
		inParts("SADD", values)
	case "zset":
		scores, _ := db.SortedSet(n.key)
		for member, score := range scores {
			emit("ZADD", strconv.FormatFloat(score, 'g', -1, 64), member)
		}
	}
}

func (s *stream) snapshot(emit func(verb string, args ...string)) {
	for _, e := range s.entries {
		emit("XADD", append([]string{e.String()}, e.fields...)...)
	}
	emit(restoreStream, s.last.String(), decimal(s.added))
	for name, g := range s.groups {
		emit(restoreGroup, name, g.last.String())
		for _, c := range g.consumers {
			emit(restoreConsumer, name, c.name, decimal(c.seen), decimal(c.active))
		}
		for _, p := range g.pending {
			emit(restorePending, name, p.consumer.name, p.String(), decimal(p.at), decimal(p.count))
		}
	}
}

// replay repeats the changes of a record.
func (d *database) replay(r record) {
	d.setTime(r.at)
	for _, change := range r.changes {
		from := caller{db: change.db}
		switch verb := change.command[0]; verb {
		case restoreStream, restoreGroup, restoreConsumer, restorePending, restoreField:
			c := streamCall{arguments: arguments{rest: change.command[1:]}, caller: from, data: d}
			c.restore(verb)
		default:
			d.run(&from, change.command)
		}
	}
	d.changes, d.events = nil, nil
}

func (c *streamCall) restore(verb string) {
	key := c.next()
	if verb == restoreField {
		c.data.mini.DB(c.db).HExpire(key, c.next(), time.Duration(c.number())*time.Millisecond)
		c.data.fieldsExpire = true
		return
	}
	s := c.open(key)
	if s == nil {
		s = c.create(key)
	}
	switch verb {
	case restoreStream:
		s.last, s.added = c.id(), c.number()
	case restoreGroup:
		name := c.next()
		s.groups[name] = newGroup(c.id())
	case restoreConsumer:
		who := c.consumer(s.groups[c.next()], c.next())
		who.seen, who.active = c.number(), c.number()
	case restorePending:
		g := s.groups[c.next()]
		who := g.consumers[c.next()]
		p := g.deliver(c.id(), who, c.number())
		p.count = c.number()
	}
}
