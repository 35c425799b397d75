package redisclient

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
)

// Keyspace is a scan of all primaries. It can return a key twice.
type Keyspace struct {
	scanner *Scanner
	servers []*redis.Client
	// topology is a digest of the primaries of a cluster and their slots. If it changes, keys may have moved to a
	// server that the scan has passed.
	topology string
	server   int
	cursor   ScanCursor
}

// Keys continues the scan that has returned a token, or begins one if that is empty.
func (s *Scanner) Keys(ctx context.Context, token string) (*Keyspace, error) {
	var fields [4]string // The tokens of older releases have one or two.
	copy(fields[:], strings.Split(token, "."))
	at, atErr := strconv.ParseUint(cmp.Or(fields[0], "0"), 10, 64)
	server, serverErr := strconv.ParseUint(cmp.Or(fields[1], "0"), 10, 16)
	if err := cmp.Or(atErr, serverErr); err != nil {
		return nil, fmt.Errorf("the token is not that of a page: %w", err)
	}
	servers, topology, err := s.primaries(ctx)
	if err != nil {
		return nil, err
	}
	if fields[3] != "" && fields[3] != topology {
		return nil, ErrScanInterrupted
	}
	return &Keyspace{scanner: s, servers: servers, topology: topology, server: int(server), cursor: ScanCursor{at, fields[2]}}, nil
}

// Token returns the position, from which any client of the same servers can continue.
func (k *Keyspace) Token() string {
	return fmt.Sprintf("%d.%d.%s.%s", k.cursor.At, k.server, k.cursor.Process, k.topology)
}

// Done reports whether Next has returned the last keys.
func (k *Keyspace) Done() bool { return k.server >= len(k.servers) }

// Next returns those of about count keys that match a pattern, of which there may be none.
func (k *Keyspace) Next(ctx context.Context, glob string, count int) ([]string, error) {
	keys, err := k.scanner.Step(ctx, k.servers[k.server], &k.cursor, func(pipe redis.Pipeliner, at uint64) *redis.ScanCmd {
		return pipe.Scan(ctx, at, glob, int64(count))
	})
	if err != nil || k.cursor.At != 0 {
		return keys, err
	}
	k.server++
	if !k.Done() {
		return keys, nil
	}
	_, topology, err := k.scanner.primaries(ctx)
	if err == nil && topology != k.topology {
		return nil, ErrScanInterrupted
	}
	return keys, err
}

// primaries returns the servers that have keys, in an order that stays as long as their topology does.
func (s *Scanner) primaries(ctx context.Context) (servers []*redis.Client, topology string, err error) {
	if only, ok := s.client.UniversalClient.(*redis.Client); ok {
		return []*redis.Client{only}, digest(""), nil
	}
	var mu sync.Mutex
	var shards []string
	err = s.client.EachPrimary(ctx, func(ctx context.Context, server *redis.Client) error {
		nodes, err := server.ClusterNodes(ctx).Result()
		if err != nil && !isResponse(err) { // A server behind Sentinel refuses the command.
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		servers = append(servers, server)
		shards = append(shards, server.Options().Addr+" "+ownSlots(nodes))
		return nil
	})
	slices.SortFunc(servers, func(a, b *redis.Client) int { return strings.Compare(a.Options().Addr, b.Options().Addr) })
	slices.Sort(shards)
	return servers, digest(strings.Join(shards, "\n")), err
}

// ownSlots returns the slots that a server has, imports or migrates, from its response to CLUSTER NODES.
func ownSlots(nodes string) string {
	const flags, firstSlot = 2, 8
	for line := range strings.Lines(nodes) {
		if fields := strings.Fields(line); len(fields) > firstSlot && strings.Contains(fields[flags], "myself") {
			return strings.Join(fields[firstSlot:], " ")
		}
	}
	return ""
}
