package embeddedredis

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/alicebob/miniredis/v2/server"
)

// group returns nil for what does not exist.
func (c *streamCall) group(key, name string) (*stream, *group) {
	s := c.open(key)
	if s == nil {
		return nil, nil
	}
	return s, s.groups[name]
}

// mustGroup is group, but it is a mistake if the group does not exist.
func (c *streamCall) mustGroup(key, name string) (*stream, *group) {
	s, g := c.group(key, name)
	if g == nil {
		c.fail(fmt.Errorf("NOGROUP No such key '%s' or consumer group '%s'", key, name))
	}
	return s, g
}

// consumer returns a consumer that asks for entries, and creates it if necessary.
func (c *streamCall) consumer(g *group, name string) *consumer {
	who := g.consumers[name]
	if who == nil {
		who, c.changed = &consumer{name: name}, true
		g.consumers[name] = who
	}
	// Others take the entries of a consumer that seems silent, so the journal gets one request a second.
	c.changed = c.changed || who.pending > 0 && who.seen/1000 != c.data.now/1000
	who.seen = c.data.now
	return who
}

func (c *streamCall) deliver(g *group, i id, to *consumer) *delivery {
	to.active, c.changed = c.data.now, true
	return g.deliver(i, to, c.data.now)
}

// manage runs XGROUP.
func (c *streamCall) manage() any {
	action, key, name := strings.ToUpper(c.next()), c.next(), c.next()
	if action == "CREATE" || action == "SETID" {
		return c.position(key, name, action == "CREATE")
	}
	if s, g := c.group(key, name); action == "DESTROY" && s != nil && c.end() == nil {
		if g == nil {
			return 0
		}
		delete(s.groups, name)
		c.changed = true
		return 1
	}
	_, g := c.mustGroup(key, name)
	consumer := c.next()
	if err := c.end(); err != nil {
		return err
	}
	switch who := g.consumers[consumer]; {
	case action == "CREATECONSUMER" && who == nil:
		c.consumer(g, consumer)
		return 1
	case action == "DELCONSUMER" && who != nil:
		g.pending = slices.DeleteFunc(g.pending, func(p *delivery) bool { return p.consumer == who })
		delete(g.consumers, consumer)
		c.changed = true
		return who.pending
	case action == "CREATECONSUMER", action == "DELCONSUMER":
		return 0
	}
	return errSyntax
}

// position runs XGROUP CREATE or SETID.
func (c *streamCall) position(key, name string, create bool) any {
	s, g := c.group(key, name)
	var last id
	if !c.take("$") {
		last = c.id()
	} else if s != nil {
		last = s.last
	}
	makeStream := create && c.take("MKSTREAM")
	if c.take("ENTRIESREAD") {
		c.number()
	}
	if !create {
		c.mustGroup(key, name)
	}
	switch err := c.end(); {
	case err != nil:
		return err
	case !create:
		g.last = last
	case g != nil:
		return errors.New("BUSYGROUP Consumer Group name already exists")
	case s != nil:
		s.groups[name] = newGroup(last)
	case makeStream:
		c.create(key).groups[name] = newGroup(last)
	default:
		return errors.New("ERR The XGROUP subcommand requires the key to exist: use the option MKSTREAM to create an empty stream")
	}
	c.changed = true
	return server.Simple("OK")
}

func (c *streamCall) readGroup() any {
	const onlyNew = ">"
	r := parseRead(&c.arguments, true)
	for i, key := range r.keys {
		c.mustGroup(key, r.group)
		if _, err := parseID(r.positions[i], 0); err != nil && r.positions[i] != onlyNew {
			c.fail(err)
		}
	}
	if c.err != nil {
		return c.err
	}
	var found pairs
	for i, key := range r.keys {
		s, g := c.group(key, r.group)
		who := c.consumer(g, r.consumer)
		if after, err := parseID(r.positions[i], 0); err == nil {
			found = append(found, key, c.readAgain(s, g, who, after, r.count))
			continue
		}
		entries := atMost(s.entries.after(g.last), r.count)
		for _, e := range entries {
			g.last, c.changed = e.id, true
			if !r.noAck {
				c.deliver(g, e.id, who).count = 1
			}
		}
		if len(entries) > 0 {
			found = append(found, key, replyOf(entries))
		}
	}
	return c.byStream(found)
}

// readAgain delivers the pending entries of a consumer.
func (c *streamCall) readAgain(s *stream, g *group, who *consumer, after id, count int64) (reply []any) {
	for _, p := range g.pending.after(after) {
		if len(reply) == who.pending || count > 0 && int64(len(reply)) == count {
			break
		}
		if p.consumer != who {
			continue
		}
		if e := s.entries.get(p.id); e != nil {
			c.deliver(g, p.id, who).count++
			reply = append(reply, e)
		} else {
			reply = append(reply, []any{p.id, nullArray{}})
		}
	}
	return reply
}

func (c *streamCall) acknowledge() any {
	_, g := c.group(c.next(), c.next())
	ids := c.ids()
	if c.err != nil {
		return c.err
	}
	return c.count(ids, func(i id) bool { return g != nil && g.acknowledge(i) })
}

// acknowledgeAndRemove runs XACKDEL.
func (c *streamCall) acknowledgeAndRemove() any {
	const notPending, removed, kept = -1, 1, 2
	s, g := c.group(c.next(), c.next())
	c.take("KEEPREF")
	everywhere, ifProcessed := c.take("DELREF"), c.take("ACKED")
	if !c.take("IDS") || c.number() != int64(len(c.rest)) {
		c.fail(errSyntax)
	}
	ids := c.ids()
	if c.err != nil {
		return c.err
	}
	var reply []any
	for _, i := range ids {
		result := notPending
		if g != nil && g.acknowledge(i) {
			result, c.changed = kept, true
			if !ifProcessed || !s.owes(i) {
				result = removed
				s.remove(i)
			}
			for _, other := range s.groups {
				if everywhere {
					other.acknowledge(i)
				}
			}
		}
		reply = append(reply, result)
	}
	return reply
}

func (c *streamCall) pending() any {
	_, g := c.mustGroup(c.next(), c.next())
	if c.err == nil && !c.more() {
		return summary(g)
	}
	var idle int64
	if c.take("IDLE") {
		idle = c.number()
	}
	first, last, count := c.bound(false), c.bound(true), c.number()
	ofOne, consumer := c.more(), ""
	if ofOne {
		consumer = c.next()
	}
	if err := c.end(); err != nil {
		return err
	}
	var reply []any
	for _, p := range g.pending.between(first, last) {
		if int64(len(reply)) >= count {
			break
		}
		if c.since(p.at) >= idle && (!ofOne || p.consumer.name == consumer) {
			reply = append(reply, []any{p.id, p.consumer.name, c.since(p.at), p.count})
		}
	}
	return reply
}

func summary(g *group) any {
	n := len(g.pending)
	if n == 0 {
		return []any{0, nil, nil, nullArray{}}
	}
	var consumers []any
	for _, name := range slices.Sorted(maps.Keys(g.consumers)) {
		if pending := g.consumers[name].pending; pending > 0 {
			consumers = append(consumers, []string{name, strconv.Itoa(pending)})
		}
	}
	return []any{n, g.pending[0].id, g.pending[n-1].id, consumers}
}

// claimOptions has the arguments of XCLAIM from the first ID on.
type claimOptions struct {
	ids           []id
	at, count     int64 // count is -1 if it is not set
	force, justID bool
	last          id
}

func (c *streamCall) claimOptions() claimOptions {
	now := c.data.now
	o := claimOptions{at: now, count: -1}
	for c.more() {
		if _, err := parseID(c.rest[0], 0); err != nil {
			break
		}
		o.ids = append(o.ids, c.id())
	}
	for c.more() {
		switch strings.ToUpper(c.next()) {
		case "IDLE":
			o.at = now - c.number()
		case "TIME":
			o.at = c.number()
		case "RETRYCOUNT":
			o.count = c.number()
		case "FORCE":
			o.force = true
		case "JUSTID":
			o.justID = true
		case "LASTID":
			o.last = c.id()
		default:
			c.fail(errSyntax)
		}
	}
	if o.at < 0 || o.at > now {
		o.at = now
	}
	return o
}

func (c *streamCall) claim() any {
	s, g := c.mustGroup(c.next(), c.next())
	consumer, idle, o := c.next(), c.number(), c.claimOptions()
	if c.err != nil {
		return c.err
	}
	if o.last.compare(g.last) > 0 {
		g.last, c.changed = o.last, true
	}
	who := c.consumer(g, consumer)
	var reply []any
	for _, i := range o.ids {
		switch e, p := s.entries.get(i), g.pending.get(i); {
		case e == nil:
			c.changed = g.acknowledge(i) || c.changed
		case p == nil && o.force, p != nil && c.since(p.at) >= idle:
			reply = append(reply, c.takeOver(g, e, who, o))
		}
	}
	return reply
}

// takeOver gives an entry to a consumer, and returns its part of the reply.
func (c *streamCall) takeOver(g *group, e *entry, who *consumer, o claimOptions) any {
	p := c.deliver(g, e.id, who)
	p.at = o.at
	if o.count >= 0 {
		p.count = o.count
	} else if !o.justID {
		p.count++
	}
	if o.justID {
		return e.id
	}
	return e
}

func (c *streamCall) autoClaim() any {
	s, g := c.mustGroup(c.next(), c.next())
	consumer, idle, first, count := c.next(), c.number(), c.bound(false), int64(100)
	o := claimOptions{at: c.data.now, count: -1, justID: c.take("JUSTID")}
	if c.take("COUNT") {
		count = c.number()
	}
	o.justID = c.take("JUSTID") || o.justID
	if count < 1 {
		c.fail(errors.New("ERR COUNT must be > 0"))
	}
	if err := c.end(); err != nil {
		return err
	}
	who := c.consumer(g, consumer)
	var claimed, deleted []any
	var next id
	for looked, p := range g.pending.between(first, maxID) {
		// As Redis does, it looks at ten entries for each that it may claim.
		if int64(looked/10) >= count || int64(len(claimed)+len(deleted)) == count {
			next = p.id
			break
		}
		if e := s.entries.get(p.id); e == nil {
			deleted = append(deleted, p.id)
		} else if c.since(p.at) >= idle {
			claimed = append(claimed, c.takeOver(g, e, who, o))
		}
	}
	for _, i := range deleted {
		c.changed = g.acknowledge(i.(id))
	}
	return []any{next, claimed, deleted}
}
