package embeddedredis

import (
	"bufio"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/alicebob/miniredis/v2/server"
)

const ok = "+OK\r\n"

// Errors of commands have the texts of Redis, because clients look at them.
var (
	errSyntax    = errors.New("ERR syntax error")
	errNumber    = errors.New("ERR value is not an integer or out of range")
	errWrongType = errors.New("WRONGTYPE Operation against a key holding the wrong kind of value")
)

func errArguments(command string) error {
	return fmt.Errorf("ERR wrong number of arguments for '%s' command", strings.ToLower(command))
}

func isError(reply string) bool { return strings.HasPrefix(reply, "-") }
func isNull(reply string) bool  { return reply == "*-1\r\n" || reply == "$-1\r\n" || reply == "_\r\n" }

// The replies that Go has no type for.
type (
	nullArray struct{}
	// pairs is a map: keys and values in turns.
	pairs []any
)

// encode returns a reply in version 2 or 3 of the protocol.
func encode(reply any, resp3 bool) string {
	var b strings.Builder
	peer := server.NewPeer(bufio.NewWriterSize(&b, 256))
	peer.Resp3 = resp3
	peer.Block(func(w *server.Writer) { write(w, reply) })
	peer.Flush()
	return b.String()
}

func write(w *server.Writer, reply any) {
	var parts []any
	switch r := reply.(type) {
	case nil:
		w.WriteNull()
	case nullArray:
		w.WriteNullArray()
	case error:
		w.WriteError(r.Error())
	case server.Simple:
		w.WriteInline(string(r))
	case int:
		w.WriteInt(r)
	case int64:
		w.WriteInt64(r)
	case string:
		w.WriteBulk(r)
	case id:
		w.WriteBulk(r.String())
	case []string:
		w.WriteStrings(r)
	case *entry:
		w.WriteLen(2)
		parts = []any{r.id, r.fields}
	case []any:
		w.WriteLen(len(r))
		parts = r
	case pairs:
		w.WriteMapLen(len(r) / 2)
		parts = r
	}
	for _, part := range parts {
		write(w, part)
	}
}

// decode returns a reply as a string, an int, a slice of them, or nil. It returns nil for an error.
func decode(reply string) any {
	if set, found := strings.CutPrefix(reply, "~"); found {
		reply = "*" + set
	}
	value, err := server.ParseReply(bufio.NewReaderSize(strings.NewReader(reply), 64))
	if err != nil {
		return nil
	}
	return value
}

// arguments reads the arguments of a command. After the first mistake, nothing is left to read.
type arguments struct {
	rest []string
	err  error
}

func (a *arguments) fail(err error) {
	if a.err == nil {
		a.rest, a.err = nil, err
	}
}

func (a *arguments) more() bool { return len(a.rest) > 0 }

func (a *arguments) next() string {
	if !a.more() {
		a.fail(errSyntax)
		return ""
	}
	word := a.rest[0]
	a.rest = a.rest[1:]
	return word
}

// take reads the next argument if it is the word, in any case.
func (a *arguments) take(word string) bool {
	found := a.more() && strings.EqualFold(a.rest[0], word)
	if found {
		a.next()
	}
	return found
}

func (a *arguments) number() int64 {
	n, err := strconv.ParseInt(a.next(), 10, 64)
	if err != nil {
		a.fail(errNumber)
	}
	return n
}

// end returns the first mistake. An argument that is left is one.
func (a *arguments) end() error {
	if a.more() {
		a.fail(errSyntax)
	}
	return a.err
}
