package embeddedredis

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// database runs commands, one at a time, and collects their changes. With the same data, time and
// command, the change is the same: the journal relies on that.
type database struct {
	keyspace
	mini   *miniredis.Miniredis
	limits Limits
	// link is the connection to mini. A running script replaces it, see serveScript.
	link *link
	// script is the caller of the commands of the running script, or nil.
	script *caller
	// now is the time in Unix milliseconds. It stands still during a script or a transaction.
	now int64
	// fieldsExpire is set when the first field of a hash gets a time to live, and ticking when mini's
	// slow clock was started for it.
	fieldsExpire, ticking bool

	// changes repeat what was changed since the last record of the journal.
	changes []change
	// events wait until their changes are saved.
	events []event
	// eventClasses is the setting notify-keyspace-events.
	eventClasses string
	// unwritable is the error of the journal, with which all writes are refused. admitted refuses none.
	unwritable error
	admitted   bool
}

// caller is a client or a script.
type caller struct {
	db    int
	resp3 bool
}

// link is a connection to miniredis without a network.
type link struct {
	peer  *server.Peer
	reply bytes.Buffer
	db    int
	// nested is true for the link of a script. miniredis is locked while it is used.
	nested bool
}

func newLink() *link {
	l := new(link)
	l.peer = server.NewPeer(bufio.NewWriterSize(&l.reply, 256))
	return l
}

func newDatabase(limits Limits) (*database, error) {
	d := &database{keyspace: newKeyspace(), mini: miniredis.NewMiniRedis(), limits: limits, link: newLink()}
	conn, err := d.mini.Dial() // starts it without a port
	if err != nil {
		return nil, err
	}
	d.mini.Server().SetPreHook(d.serveScript)
	return d, conn.Close()
}

func (d *database) close() { d.mini.Close() }

func (d *database) setTime(now int64) {
	if d.fieldsExpire && !d.ticking {
		d.ticking = true
		d.mini.ClockTTL(true)
	}
	d.now = now
	d.mini.SetTime(time.UnixMilli(now))
}

// run runs a command whose name is in upper case.
func (d *database) run(c *caller, command []string) string {
	verb := command[0]
	if verb == "SELECT" {
		reply := d.ask(d.link.db, command...)
		if reply == ok {
			c.db, _ = strconv.Atoi(command[1]) //nolint:gosec // a number, because the reply is OK
			d.link.db = c.db
		}
		return reply
	}
	if strings.HasPrefix(verb, "EVAL") && d.script == nil {
		return d.eval(*c, command)
	}
	if err := d.refusal(verb); err != nil {
		return encode(err, false)
	}
	if own, found := streamCommands[verb]; found {
		return encode(d.runOnStream(*c, own, command), c.resp3)
	}
	if d.writes(verb) {
		return d.write(*c, command)
	}
	if readsExpiry[verb] && len(command) > 1 {
		d.refresh(name{c.db, command[1]})
	}
	return d.respond(*c, command)
}

// eval runs a script. The journal gets the commands that the script runs, so it depends neither on
// the script's text nor on how the script ends.
func (d *database) eval(c caller, command []string) string {
	outer := d.link
	d.script = &caller{db: c.db}
	defer func() { d.script, d.link = nil, outer }()
	return d.respond(c, command)
}

// serveScript sees each command before miniredis does, and takes those that come from a script.
func (d *database) serveScript(from *server.Peer, verb string, args ...string) (done bool) {
	if d.script == nil || from == d.link.peer {
		return false
	}
	outer := d.link
	defer func() { d.link = outer }()
	// The context of the script's peer tells miniredis that it has its lock already.
	d.link = newLink()
	d.link.peer.Ctx, d.link.nested, d.link.db = from.Ctx, true, -1
	from.WriteRaw(d.run(d.script, append([]string{verb}, args...)))
	return true
}

// write runs a command that may change keys, and that is not one of the streamCommands.
func (d *database) write(c caller, command []string) string {
	if i := timeoutIndex(command); i > 0 { // only Server.await may wait
		command = slices.Clone(command)
		command[i] = "0.001"
	}
	names := keysOf(c.db, command)
	for _, n := range names {
		d.refresh(n)
	}
	reply := d.respond(c, command)
	changed := hasChanged(command, reply)
	if changed {
		d.follow(c.db, command, names)
		d.changes = append(d.changes, change{c.db, repeatable(command, reply)})
		d.grown += sizeOf(command)
	}
	for i, n := range names {
		if existed := d.keys[n] != nil; (d.observe(n) || existed) && changed {
			d.touch(n)
			d.notify(n, eventOf(command[0], i))
		}
	}
	return reply
}

// respond runs a command, and returns the reply in the caller's version of the protocol.
func (d *database) respond(c caller, command []string) string {
	if strings.HasPrefix(command[0], "PF") && d.mini.Server().IsRegisteredCommand(command[0]) {
		return encode(d.runOnHyperLogLog(c.db, command), c.resp3)
	}
	l := d.link
	l.peer.Resp3 = c.resp3
	defer func() { l.peer.Resp3 = false }()
	return d.ask(c.db, command...)
}

// ask runs a command in miniredis.
func (d *database) ask(db int, command ...string) string {
	l := d.link
	if l.db != db {
		l.db = db
		d.ask(db, "SELECT", strconv.Itoa(db))
	}
	err := d.dispatch(l.peer, command)
	reply := l.reply.String()
	l.reply = bytes.Buffer{}
	if err != nil {
		return encode(err, false)
	}
	return reply
}

// dispatch returns an error if miniredis panics, as it does for some wrong arguments. A panic would
// end the message broker too.
func (d *database) dispatch(peer *server.Peer, command []string) (err error) {
	nested := d.link.nested
	defer func() {
		peer.Flush()
		if cause := recover(); cause != nil {
			err = fmt.Errorf("ERR the embedded Redis cannot run this %s: %v", command[0], cause)
			if !nested {
				d.mini.TryLock() // it may have panicked with its lock
				d.mini.Unlock()
			}
		}
	}()
	d.mini.Server().Dispatch(peer, command)
	return nil
}
