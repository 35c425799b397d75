package redis

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/dapr/components-contrib/state"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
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

// KeysLike implements state.KeysLiker. The library's version reads all keys for each page, and only those of
// one server of a cluster.
func (s *Store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	var token string
	if r.ContinuationToken != nil {
		token = *r.ContinuationToken
	}
	scan, err := s.scanner.Keys(ctx, token)
	if err != nil {
		return nil, pageError(err)
	}
	const steps = 100 // so that a page is soon there, even if few of many keys have the prefix
	glob, limit := globOf(r.Pattern), int(*r.PageSize)
	found := new(state.KeysLikeResponse)
	for step := 0; !scan.Done(); step++ {
		if step == steps || step > 0 && len(found.Keys) >= limit {
			found.ContinuationToken = new(scan.Token())
			break
		}
		keys, err := scan.Next(ctx, glob, max(limit-len(found.Keys), 10))
		if err != nil {
			return nil, pageError(err)
		}
		found.Keys = append(found.Keys, keys...)
	}
	return found, nil
}

// pageError keeps a page of an interrupted scan from being retried with the same token.
func pageError(err error) error {
	err = fmt.Errorf("redis: %w", err)
	if errors.Is(err, redisclient.ErrScanInterrupted) {
		return errclass.Mistake.Mark(err)
	}
	return err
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
