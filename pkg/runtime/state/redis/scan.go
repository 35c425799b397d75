package redis

import (
	"context"
	"errors"
	"fmt"
	"strings"

	library "github.com/dapr/components-contrib/common/component/redis"
	"github.com/dapr/components-contrib/state"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"
)

var errCluster = errors.New("redis: the keys of a cluster cannot be listed")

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

// scanStep is how many keys the server looks at for one command. It serves nobody else for these few milliseconds.
const scanStep = 5000

// Scan implements the building block's Scanner.
func (s *Store) Scan(ctx context.Context, prefix, suffix string, visit func(string, []byte)) error {
	if s.client.Settings.RedisType == library.ClusterType {
		return errCluster
	}
	ready, err := s.hasIndex(ctx, prefix, suffix)
	if err != nil {
		return fmt.Errorf("redis: %w", err)
	}
	scan := s.scanDatabase
	if ready {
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
	if _, err := pipe.Exec(ctx); err != nil && !errors.As(err, new(redis.Error)) {
		return err
	}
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
