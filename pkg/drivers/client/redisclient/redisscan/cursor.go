// Package redisscan scans the keys of Redis, or the members of one key. A scan finds all that exist throughout, or fails.
package redisscan

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

// ErrInterrupted says that a scan must begin again.
var ErrInterrupted = errors.New("the server has restarted, failed over or moved hash slots during the scan, which would miss keys: " +
	"repeat the command, or list again without a token")

// Scanner scans through one client. It is safe for concurrent use.
type Scanner struct {
	client    *redisclient.Client
	lacksInfo atomic.Bool // the server refuses the command INFO
}

// New returns a Scanner.
func New(client *redisclient.Client) *Scanner { return &Scanner{client: client} }

// Cursor is the position of SCAN, SSCAN or HSCAN. It is valid only in the process that has returned it, because each has
// its own hash seed. Another process accepts it and skips keys, and the client reconnects without an error.
type Cursor struct {
	// At is 0 before the first step and after the last.
	At uint64
	// Process identifies the server. It is empty in a cursor from a release that did not record it.
	Process string
}

// Command adds the step that begins at a position to a pipeline.
type Command func(pipe redis.Pipeliner, at uint64) *redis.ScanCmd

// Step advances a cursor, or returns ErrInterrupted. All commands of a pipeline use one connection.
func (s *Scanner) Step(ctx context.Context, server redis.UniversalClient, c *Cursor, command Command) ([]string, error) {
	useScript := s.lacksInfo.Load()
	identify := []any{"info", "server"}
	if useScript { // The address of a Lua function differs between processes, because of address space randomization.
		identify = []any{"eval", `return "run_id:" .. tostring(redis.call)`, 0}
	}
	pipe := server.Pipeline()
	before := pipe.Do(ctx, identify...)
	scan := command(pipe, c.At)
	after := pipe.Do(ctx, identify...)
	redisclient.Exec(ctx, pipe)
	found, next, err := scan.Result()
	switch {
	case err != nil:
		return nil, err
	case after.Err() != nil && !isResponse(after.Err()):
		return nil, after.Err()
	case after.Err() != nil && !useScript:
		s.lacksInfo.Store(true)
		return s.Step(ctx, server, c, command)
	}
	id := runID(after)
	if id != runID(before) { // A proxy that responds from any of its servers has no identity, and must still be usable.
		id = ""
	}
	process := digest(id)
	if c.At != 0 && c.Process != "" && c.Process != process {
		return nil, ErrInterrupted
	}
	*c = Cursor{next, process}
	return found, nil
}

// runID returns the field run_id of a response to INFO, or "".
func runID(info *redis.Cmd) string {
	text, _ := info.Val().(string)
	_, rest, _ := strings.Cut(text, "run_id:")
	id, _, _ := strings.Cut(rest, "\n")
	return id
}

// digest shortens a description of servers for a token.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// isResponse reports whether an error has come from the server.
func isResponse(err error) bool { return errors.As(err, new(redis.Error)) }
