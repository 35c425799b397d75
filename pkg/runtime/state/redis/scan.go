package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/dapr/components-contrib/state"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/runtime/redisclient"
)

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// globOf translates a pattern of SQL's LIKE for SCAN.
func globOf(pattern string) string {
	var glob strings.Builder
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '%':
			glob.WriteByte('*')
			continue
		case c == '_':
			glob.WriteByte('?')
			continue
		case c == '\\' && i+1 < len(pattern):
			i++
		}
		glob.WriteString(globEscaper.Replace(pattern[i : i+1]))
	}
	return glob.String()
}

// primaries returns the servers that have keys, in an order that stays as long as they do.
func (s *Store) primaries(ctx context.Context) (servers []*redis.Client, err error) {
	var mu sync.Mutex
	err = s.client.EachPrimary(ctx, func(_ context.Context, server *redis.Client) error {
		mu.Lock()
		defer mu.Unlock()
		servers = append(servers, server)
		return nil
	})
	slices.SortFunc(servers, func(a, b *redis.Client) int { return strings.Compare(a.Options().Addr, b.Options().Addr) })
	return servers, err
}

// scanPosition is how far a scan of all primaries has come.
type scanPosition struct {
	server int
	cursor uint64
}

// advance returns the next keys, of which there may be none. After the last ones, p.server is len(servers).
func (p *scanPosition) advance(ctx context.Context, servers []*redis.Client, glob string, count int) (keys []string, err error) {
	keys, p.cursor, err = servers[p.server].Scan(ctx, p.cursor, glob, int64(count)).Result()
	if p.cursor == 0 {
		p.server++
	}
	return keys, err
}

// token returns the cursor, and the number of the server after a dot unless that is 0.
func (p *scanPosition) token() string {
	if p.server == 0 {
		return strconv.FormatUint(p.cursor, 10)
	}
	return fmt.Sprintf("%d.%d", p.cursor, p.server)
}

func parseScanToken(token string) (scanPosition, error) {
	cursorText, serverText, _ := strings.Cut(token, ".")
	cursor, cursorErr := strconv.ParseUint(cursorText, 10, 64)
	server, serverErr := strconv.ParseUint(cmp.Or(serverText, "0"), 10, 16)
	return scanPosition{int(server), cursor}, cmp.Or(cursorErr, serverErr)
}

// KeysLike implements state.KeysLiker. The library's version reads all keys for each page, and only those of
// one server of a cluster.
func (s *Store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	servers, err := s.primaries(ctx)
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	var at scanPosition
	if r.ContinuationToken != nil {
		if at, err = parseScanToken(*r.ContinuationToken); err != nil {
			return nil, fmt.Errorf("redis: the token is not that of a page: %w", err)
		}
	}
	const steps = 100 // so that a page is soon there, even if few of many keys have the prefix
	glob, limit := globOf(r.Pattern), int(*r.PageSize)
	found := new(state.KeysLikeResponse)
	for step := 0; at.server < len(servers); step++ {
		if step == steps || step > 0 && len(found.Keys) >= limit {
			found.ContinuationToken = new(at.token())
			break
		}
		keys, err := at.advance(ctx, servers, glob, max(limit-len(found.Keys), 10))
		if err != nil {
			return nil, fmt.Errorf("redis: %w", err)
		}
		found.Keys = append(found.Keys, keys...)
	}
	return found, nil
}

// scanStep is how many keys the server looks at for one command. It serves nobody else for these few milliseconds.
const scanStep = 5000

// Scan implements the building block's Scanner.
func (s *Store) Scan(ctx context.Context, prefix, suffix string, visit func(string, []byte)) error {
	ready, err := s.hasIndex(ctx, prefix, suffix)
	if err != nil {
		return fmt.Errorf("redis: %w", err)
	}
	scan := s.scanDatabase
	if ready && !s.sharded.Load() {
		scan = s.scanIndex
	}
	group, ctx := errgroup.WithContext(ctx)
	found := make(chan []string, 2) // so that the server looks for more keys while values are decoded
	group.Go(func() error {
		defer close(found)
		return scan(ctx, prefix, suffix, func(keys []string) error {
			select {
			case found <- keys:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	group.Go(func() error {
		for keys := range found {
			err := s.values(ctx, keys, func(key string, value []byte) { visit(key[len(prefix):len(key)-len(suffix)], value) })
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return fmt.Errorf("redis: %w", err)
	}
	return nil
}

// values calls visit for the keys that have a value.
func (s *Store) values(ctx context.Context, keys []string, visit func(key string, value []byte)) error {
	pipe := s.client.Pipeline()
	reads := make([]*redis.StringCmd, len(keys))
	for i, key := range keys {
		reads[i] = pipe.HGet(ctx, key, "data")
	}
	redisclient.Exec(ctx, pipe)
	for i, read := range reads {
		switch value, err := read.Bytes(); {
		case err == nil:
			visit(keys[i], value)
		case redis.HasErrorPrefix(err, "WRONGTYPE"):
			got, err := s.Get(ctx, &state.GetRequest{Key: keys[i]})
			if err != nil {
				return err
			}
			visit(keys[i], got.Data)
		case !errors.Is(err, redis.Nil):
			return err
		}
	}
	return nil
}
