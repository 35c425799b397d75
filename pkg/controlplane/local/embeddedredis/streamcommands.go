package embeddedredis

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
)

// streamCommand replaces a command of miniredis. run changes nothing if it returns an error.
type streamCommand struct {
	arguments int // at least
	writes    bool
	run       func(*streamCall) (reply any)
}

var streamCommands = map[string]streamCommand{
	"XADD":       {4, true, (*streamCall).add},
	"XDEL":       {2, true, (*streamCall).remove},
	"XTRIM":      {3, true, (*streamCall).trim},
	"XLEN":       {1, false, (*streamCall).length},
	"XRANGE":     {3, false, func(c *streamCall) any { return c.list(false) }},
	"XREVRANGE":  {3, false, func(c *streamCall) any { return c.list(true) }},
	"XREAD":      {3, false, (*streamCall).read},
	"XINFO":      {2, false, (*streamCall).info},
	"XGROUP":     {3, true, (*streamCall).manage},
	"XREADGROUP": {6, true, (*streamCall).readGroup},
	"XACK":       {3, true, (*streamCall).acknowledge},
	"XACKDEL":    {5, true, (*streamCall).acknowledgeAndRemove},
	"XPENDING":   {2, false, (*streamCall).pending},
	"XCLAIM":     {5, true, (*streamCall).claim},
	"XAUTOCLAIM": {5, true, (*streamCall).autoClaim},
}

// streamCall is a running command.
type streamCall struct {
	arguments
	caller
	data *database
	// opened has the streams that the command has used.
	opened  []*key
	changed bool
}

func (d *database) runOnStream(from caller, own streamCommand, command []string) any {
	if len(command) <= own.arguments {
		return errArguments(command[0])
	}
	c := &streamCall{arguments: arguments{rest: command[1:]}, caller: from, data: d}
	reply := own.run(c)
	if !c.changed {
		return reply
	}
	d.changes = append(d.changes, change{from.db, command})
	for _, k := range c.opened {
		before := k.size
		if d.resize(k, k.stream.size); k.size != before || command[0] == "XADD" {
			d.touch(k.name)
		}
	}
	return reply
}

// open returns nil if the key does not exist. It is a mistake if the key has another type.
func (c *streamCall) open(key string) *stream {
	k := c.data.keys[name{c.db, key}]
	if k == nil {
		return nil
	}
	if k.stream != nil {
		c.opened = append(c.opened, k)
	} else if c.data.ask(c.db, "EXISTS", key) != ":0\r\n" { // a hash ends with its last field
		c.fail(errWrongType)
	}
	return k.stream
}

func (c *streamCall) create(key string) *stream {
	k := c.data.createStream(name{c.db, key})
	c.opened, c.changed = append(c.opened, k), true
	return k.stream
}

func (d *database) createStream(n name) *key {
	d.ask(n.db, "XGROUP", "CREATE", n.key, "none", "0", "MKSTREAM")
	d.touch(n)
	return d.setStream(n, newStream())
}

func (a *arguments) id() id {
	i, err := parseID(a.next(), 0)
	if err != nil {
		a.fail(err)
	}
	return i
}

func (a *arguments) ids() (all []id) {
	for a.more() {
		all = append(all, a.id())
	}
	return all
}

// bound reads the first or the last ID of a range.
func (a *arguments) bound(last bool) id {
	switch {
	case a.take("-"):
		return id{}
	case a.take("+"):
		return maxID
	}
	text, exclusive := strings.CutPrefix(a.next(), "(")
	seq, inward, end := uint64(0), id.next, maxID
	if last {
		seq, inward, end = math.MaxUint64, id.previous, id{}
	}
	i, err := parseID(text, seq)
	if err != nil || exclusive && i == end {
		a.fail(errID)
	}
	if exclusive {
		return inward(i)
	}
	return i
}

// trimming reads the option MAXLEN or MINID. It returns a function that says whether the oldest entry
// must go, or nil without the option. Trimming is always exact.
func (a *arguments) trimming() (tooLong func(*stream) bool) {
	byLength := a.take("MAXLEN")
	if !byLength && !a.take("MINID") {
		return nil
	}
	about := !a.take("=") && a.take("~")
	if byLength {
		most := a.number()
		if most < 0 {
			a.fail(errors.New("ERR The MAXLEN argument must be >= 0"))
		}
		tooLong = func(s *stream) bool { return int64(len(s.entries)) > most }
	} else {
		oldest := a.id()
		tooLong = func(s *stream) bool { return s.entries[0].compare(oldest) < 0 }
	}
	if about && a.take("LIMIT") {
		a.number()
	}
	return tooLong
}

func (c *streamCall) shorten(s *stream, tooLong func(*stream) bool) (removed int) {
	for ; tooLong != nil && s != nil && len(s.entries) > 0 && tooLong(s); removed++ {
		c.changed = s.remove(s.entries[0].id)
	}
	return removed
}

func (c *streamCall) add() any {
	key := c.next()
	onlyExisting := c.take("NOMKSTREAM")
	tooLong := c.trimming()
	onlyExisting = c.take("NOMKSTREAM") || onlyExisting
	wanted := c.next()
	if !c.more() || len(c.rest)%2 != 0 {
		c.fail(errArguments("XADD"))
	}
	s, last := c.open(key), id{}
	if s != nil {
		last = s.last
	}
	i, err := newID(wanted, last, c.data.now)
	switch {
	case c.err != nil:
		return c.err
	case err != nil:
		return err
	case s == nil && onlyExisting:
		return nil
	case s == nil:
		s = c.create(key)
	}
	s.add(&entry{i, slices.Clone(c.rest)})
	c.changed = true
	c.shorten(s, tooLong)
	return i
}

// newID returns the ID for an entry that follows last. wanted may end with "*".
func newID(wanted string, last id, now int64) (i id, err error) {
	if wanted == "*" {
		if i = (id{ms: uint64(now)}); i.compare(last) <= 0 {
			i = last.next()
		}
	} else if ms, open := strings.CutSuffix(wanted, "-*"); open {
		if i, err = parseID(ms+"-0", 0); i.ms == last.ms {
			i.seq = last.seq + 1
		}
	} else {
		i, err = parseID(wanted, 0)
	}
	if err == nil && i.compare(last) <= 0 {
		err = errors.New("ERR The ID specified in XADD is equal or smaller than the target stream top item")
	}
	return i, err
}

func (c *streamCall) remove() any {
	s, ids := c.open(c.next()), c.ids()
	if c.err != nil {
		return c.err
	}
	return c.count(ids, func(i id) bool { return s != nil && s.remove(i) })
}

// count returns for how many IDs the function has made a change.
func (c *streamCall) count(ids []id, change func(id) bool) (n int) {
	for _, i := range ids {
		if change(i) {
			n, c.changed = n+1, true
		}
	}
	return n
}

func (c *streamCall) trim() any {
	s, tooLong := c.open(c.next()), c.trimming()
	if err := c.end(); err != nil {
		return err
	}
	return c.shorten(s, tooLong)
}

func (c *streamCall) length() any {
	s := c.open(c.next())
	switch err := c.end(); {
	case err != nil:
		return err
	case s == nil:
		return 0
	}
	return len(s.entries)
}

func (c *streamCall) list(reverse bool) any {
	s, first, last, count := c.open(c.next()), c.bound(reverse), c.bound(!reverse), int64(math.MaxInt64)
	if c.take("COUNT") {
		count = c.number()
	}
	switch err := c.end(); {
	case err != nil:
		return err
	case s == nil:
		return []any{}
	case count <= 0:
		return nullArray{}
	case !reverse:
		return replyOf(atMost(s.entries.between(first, last), count))
	}
	entries := s.entries.between(last, first)
	reply := replyOf(entries[len(entries)-len(atMost(entries, count)):])
	slices.Reverse(reply)
	return reply
}

// atMost returns the first entries, or all if count is below 1.
func atMost(entries []*entry, count int64) []*entry {
	if count > 0 && count < int64(len(entries)) {
		return entries[:count]
	}
	return entries
}

func replyOf(entries []*entry) []any {
	reply := make([]any, len(entries))
	for i, e := range entries {
		reply[i] = e
	}
	return reply
}

// readRequest has the arguments of XREAD or XREADGROUP.
type readRequest struct {
	group, consumer string
	count, block    int64
	blocks, noAck   bool
	// keys and positions are parts of the command.
	keys, positions []string
}

func parseRead(a *arguments, grouped bool) (r readRequest) {
	for a.err == nil && !a.take("STREAMS") {
		switch {
		case a.take("COUNT"):
			r.count = a.number()
		case a.take("BLOCK"):
			if r.block, r.blocks = a.number(), true; r.block < 0 {
				a.fail(errors.New("ERR timeout is negative"))
			}
		case grouped && a.take("GROUP"):
			r.group, r.consumer = a.next(), a.next()
		case grouped && a.take("NOACK"):
			r.noAck = true
		default:
			a.fail(errSyntax)
		}
	}
	if !a.more() || len(a.rest)%2 != 0 {
		a.fail(errors.New("ERR Unbalanced list of streams: for each stream key an ID must be specified"))
	}
	r.keys, r.positions = a.rest[:len(a.rest)/2], a.rest[len(a.rest)/2:]
	return r
}

// fixNewest replaces the ID $ in an XREAD. It means the newest entry when the command arrives, not
// the newest one at each try.
func (d *database) fixNewest(db int, command []string) {
	r := parseRead(&arguments{rest: command[1:]}, false)
	for i, key := range r.keys {
		if r.positions[i] != "$" {
			continue
		}
		r.positions[i] = "0-0"
		if k := d.keys[name{db, key}]; k != nil && k.stream != nil {
			r.positions[i] = k.stream.last.String()
		}
	}
}

func (c *streamCall) read() any {
	r := parseRead(&c.arguments, false)
	var found pairs
	for i, key := range r.keys {
		s := c.open(key)
		if r.positions[i] == "$" {
			continue
		}
		after, err := parseID(r.positions[i], 0)
		if err != nil {
			return err
		}
		if s != nil && len(s.entries.after(after)) > 0 {
			found = append(found, key, replyOf(atMost(s.entries.after(after), r.count)))
		}
	}
	if c.err != nil {
		return c.err
	}
	return c.byStream(found)
}

// byStream returns the reply to a read.
func (c *streamCall) byStream(found pairs) any {
	if len(found) == 0 {
		return nullArray{}
	}
	if c.resp3 {
		return found
	}
	var reply []any
	for pair := range slices.Chunk(found, 2) {
		reply = append(reply, []any(pair))
	}
	return reply
}

func (c *streamCall) info() any {
	about, key := strings.ToUpper(c.next()), c.next()
	s := c.open(key)
	if s == nil {
		c.fail(errors.New("ERR no such key"))
		return c.err
	}
	var reply []any
	switch about {
	case "STREAM":
		var first, last any
		if n := len(s.entries); n > 0 {
			first, last = s.entries[0], s.entries[n-1]
		}
		return pairs{"length", len(s.entries), "last-generated-id", s.last, "entries-added", s.added, "groups", len(s.groups), "first-entry", first, "last-entry", last}
	case "GROUPS":
		for _, name := range slices.Sorted(maps.Keys(s.groups)) {
			g := s.groups[name]
			lag := len(s.entries.after(g.last))
			reply = append(reply, pairs{"name", name, "consumers", len(g.consumers), "pending", len(g.pending), "last-delivered-id", g.last, "entries-read", nil, "lag", lag})
		}
	case "CONSUMERS":
		_, g := c.mustGroup(key, c.next())
		if g == nil {
			return c.err
		}
		for _, name := range slices.Sorted(maps.Keys(g.consumers)) {
			who, inactive := g.consumers[name], int64(-1)
			if who.active != 0 {
				inactive = c.since(who.active)
			}
			reply = append(reply, pairs{"name", name, "pending", who.pending, "idle", c.since(who.seen), "inactive", inactive})
		}
	default:
		return errSyntax
	}
	return reply
}

func (c *streamCall) since(at int64) int64 { return max(0, c.data.now-at) }
