package embeddedredis

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2/server"
)

// session is the connection of a client.
type session struct {
	caller
	data *database
	// peer is the connection as miniredis sees it. It has the subscriptions.
	peer *server.Peer
	// transaction is nil outside of MULTI.
	transaction *transaction
	watch       watch

	mu     sync.Mutex
	client *server.Peer // of Server.front
	// reply collects the reply to the running command.
	reply *bytes.Buffer
}

type transaction struct {
	commands [][]string
	size     int
	refused  bool // a command was not queued
}

// serve responds to a command of a client.
func (s *Server) serve(client *server.Peer, name string, args ...string) (done bool) {
	c, known := client.Ctx.(*session)
	if !known {
		c = &session{data: s.data, client: client}
		c.peer = server.NewPeer(bufio.NewWriter(c))
		client.Ctx = c
		client.OnDisconnect(func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			c.unwatch()
			c.ask([]string{"UNSUBSCRIBE"})
			c.ask([]string{"PUNSUBSCRIBE"})
		})
	}
	client.WriteRaw(s.await(c, append([]string{name}, args...)))
	if name == "QUIT" {
		client.Close()
	}
	return true
}

// await runs a command. If the command waits for data, await tries it again after each change.
func (s *Server) await(c *session, command []string) string {
	wait, waits := waitOf(command)
	var timeout <-chan time.Time
	if wait > 0 {
		timeout = time.After(wait)
	}
	for {
		reply, changed := s.execute(func() string {
			if waits && command[0] == "XREAD" && c.transaction == nil {
				s.data.fixNewest(c.db, command)
			}
			return c.handle(command)
		})
		if !waits || !isNull(reply) {
			return reply
		}
		select {
		case <-changed:
		case <-timeout:
			return reply
		case <-s.closing:
			return reply
		case <-time.After(time.Second):
		}
		if c.client.Closed() {
			return reply
		}
	}
}

// waitOf reports whether a command waits for data, and how long. 0 means forever.
func waitOf(command []string) (wait time.Duration, waits bool) {
	if name := command[0]; name == "XREAD" || name == "XREADGROUP" {
		a := &arguments{rest: command[1:]}
		r := parseRead(a, name == "XREADGROUP")
		return time.Duration(r.block) * time.Millisecond, a.err == nil && r.blocks
	}
	i := timeoutIndex(command)
	if i == 0 {
		return 0, false
	}
	seconds, _ := strconv.ParseFloat(command[i], 64) // timeoutIndex has checked it
	return time.Duration(seconds * float64(time.Second)), true
}

// handle runs a command, or adds it to the open transaction.
func (c *session) handle(command []string) string {
	name, open := command[0], c.transaction != nil
	switch {
	case name == "QUIT":
		return ok
	case name == "MULTI" && !open:
		c.transaction = new(transaction)
		return ok
	case name == "EXEC" && open:
		return c.commit()
	case name == "DISCARD" && open:
		c.transaction = nil
		c.unwatch()
		return ok
	case name == "MULTI":
		return "-ERR MULTI calls can not be nested\r\n"
	case name == "WATCH" && open:
		return "-ERR WATCH inside MULTI is not allowed\r\n"
	case open:
		return c.enqueue(command)
	}
	return c.run(command)
}

func (c *session) enqueue(command []string) string {
	t := c.transaction
	err := c.data.check(command)
	if t.size += sizeOf(command); t.size > c.data.limits.Data {
		err = fmt.Errorf("OOM a transaction of the embedded Redis can have at most %d MiB", c.data.limits.Data>>20)
	}
	if err != nil {
		t.refused = true
		return encode(err, false)
	}
	t.commands = append(t.commands, command)
	return "+QUEUED\r\n"
}

func (c *session) commit() string {
	t, changed := c.transaction, c.watch.changed
	c.transaction = nil
	c.unwatch()
	switch {
	case t.refused:
		return "-EXECABORT Transaction discarded because of previous errors.\r\n"
	case changed:
		return encode(nullArray{}, c.resp3)
	}
	for _, command := range t.commands {
		if err := c.data.refusal(command[0]); err != nil {
			return encode(fmt.Errorf("EXECABORT Transaction discarded because of: %w", err), false)
		}
	}
	c.data.admitted = true
	defer func() { c.data.admitted = false }()
	var replies strings.Builder
	fmt.Fprintf(&replies, "*%d\r\n", len(t.commands))
	for _, command := range t.commands {
		replies.WriteString(c.run(command))
	}
	return replies.String()
}

// info is the reply to INFO. Clients look for the version, and for replicas.
const info = "# Server\r\nredis_version:7.4.0\r\nredis_mode:standalone\r\n# Replication\r\nrole:master\r\nconnected_slaves:0\r\n"

// memoryInfo is the reply to INFO MEMORY. It describes the streams, from which a publisher learns whether its topic has room.
const memoryInfo = "# Memory\r\nused_memory:%d\r\nmaxmemory:%d\r\nmaxmemory_policy:noeviction\r\n"

// run runs the commands that concern the connection or the server, and passes on the others.
func (c *session) run(command []string) string {
	switch command[0] {
	case "INFO":
		if len(command) == 2 && strings.EqualFold(command[1], "memory") {
			return encode(fmt.Sprintf(memoryInfo, c.data.streamSize, c.data.limits.Data), false)
		}
		return encode(info, false)
	case "AUTH": // there is no password
		return ok
	case "CONFIG":
		return encode(c.data.configure(command[1:]), c.resp3)
	case "WATCH":
		if len(command) == 1 {
			return encode(errArguments("WATCH"), false)
		}
		c.data.watches[&c.watch] = true
		for _, key := range command[1:] {
			c.watch.keys = append(c.watch.keys, name{c.db, key})
		}
		return ok
	case "UNWATCH":
		c.unwatch()
		return ok
	case "HELLO", "CLIENT", "PING", "SUBSCRIBE", "UNSUBSCRIBE", "PSUBSCRIBE", "PUNSUBSCRIBE":
		reply := c.ask(command)
		c.resp3 = c.peer.Resp3
		return reply
	}
	return c.data.run(&c.caller, command)
}

func (c *session) unwatch() {
	delete(c.data.watches, &c.watch)
	c.watch = watch{}
}

// ask runs a command of the connection in miniredis.
func (c *session) ask(command []string) string {
	c.mu.Lock()
	c.reply = new(bytes.Buffer)
	c.mu.Unlock()
	err := c.data.dispatch(c.peer, command)
	c.mu.Lock()
	defer c.mu.Unlock()
	reply := c.reply.String()
	c.reply = nil
	if err != nil {
		return encode(err, false)
	}
	return reply
}

// Write gets what miniredis sends to the client: the reply to a command, or a message to a
// subscriber, which can come at any time.
func (c *session) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reply != nil {
		return c.reply.Write(p)
	}
	c.client.WriteRaw(string(p))
	c.client.Flush()
	return len(p), nil
}

// check returns the error for a command that cannot be part of a transaction.
func (d *database) check(command []string) error {
	name := command[0]
	if own, found := streamCommands[name]; found {
		if len(command) <= own.arguments {
			return errArguments(name)
		}
		return nil
	}
	if name == "AUTH" || name == "CONFIG" {
		return nil
	}
	d.ask(d.link.db, "MULTI")
	defer d.ask(d.link.db, "DISCARD")
	if reply := d.ask(d.link.db, command...); isError(reply) {
		return errors.New(strings.TrimSpace(reply[1:]))
	}
	return nil
}
