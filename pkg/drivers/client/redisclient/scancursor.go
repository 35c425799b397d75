package redisclient

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// This file scans the keys of Redis, or the members of one key. A scan finds all that exist throughout, or fails.

// ErrScanInterrupted says that a scan must begin again.
var ErrScanInterrupted = errors.New("the server has restarted, failed over or moved hash slots during the scan, which would miss keys: " +
	"repeat the command, or list again without a token")

// Scanner scans through one client. It is safe for concurrent use.
type Scanner struct {
	client    *Client
	lacksInfo atomic.Bool // the server refuses the command INFO
}

// NewScanner returns a Scanner.
func NewScanner(client *Client) *Scanner { return &Scanner{client: client} }

// ScanCursor is the position of SCAN, SSCAN or HSCAN. It is valid only in the process that has returned it, because each has
// its own hash seed. Another process accepts it and skips keys, and the client reconnects without an error.
type ScanCursor struct {
	// At is 0 before the first step and after the last.
	At uint64
	// Process identifies the server. It is empty in a cursor from a release that did not record it.
	Process string
}

// ScanCommand adds the step that begins at a position to a pipeline.
type ScanCommand func(pipe redis.Pipeliner, at uint64) *redis.ScanCmd

// Step advances a cursor, or returns ErrScanInterrupted. All commands of a pipeline use one connection.
func (s *Scanner) Step(ctx context.Context, server redis.UniversalClient, c *ScanCursor, command ScanCommand) ([]string, error) {
	useScript := s.lacksInfo.Load()
	identify := []any{"info", "server"}
	if useScript { // The address of a Lua function differs between processes, because of address space randomization.
		identify = []any{"eval", `return "run_id:" .. tostring(redis.call)`, 0}
	}
	pipe := server.Pipeline()
	before := pipe.Do(ctx, identify...)
	scan := command(pipe, c.At)
	after := pipe.Do(ctx, identify...)
	Exec(ctx, pipe)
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
		return nil, ErrScanInterrupted
	}
	*c = ScanCursor{next, process}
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
