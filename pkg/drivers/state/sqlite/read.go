package sqlite

import (
	"context"
	"database/sql"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/dapr/components-contrib/state"
)

// Get implements state.Store. Each read is a transaction of its own, so it sees the commits of all processes.
func (s *Store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	if r.Key == "" {
		return nil, errors.New("missing key in get operation")
	}
	if err := acquire(ctx, s.readers); err != nil {
		return nil, err
	}
	defer func() { <-s.readers }()
	var (
		got     = state.GetResponse{ETag: new(string)}
		binary  bool
		expires sql.NullTime
	)
	// A context that can end would cost two goroutines, for a statement of microseconds.
	err := s.statements[selectRow].QueryRowContext(context.WithoutCancel(ctx), r.Key).Scan(&got.Data, &binary, got.ETag, &expires)
	if errors.Is(err, sql.ErrNoRows) {
		return new(state.GetResponse), nil
	}
	if err != nil {
		return nil, s.guard.Explain(err)
	}
	if binary {
		if got.Data, err = base64.StdEncoding.AppendDecode([]byte{}, got.Data); err != nil {
			return nil, fmt.Errorf("failed to decode binary data: %w", err)
		}
	}
	if expires.Valid {
		got.Metadata = map[string]string{state.GetRespMetaKeyTTLExpireTime: expires.Time.UTC().Format(time.RFC3339)}
	}
	return &got, nil
}

// BulkGet implements state.BulkStore.
func (s *Store) BulkGet(ctx context.Context, r []state.GetRequest, o state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	if err := acquire(ctx, s.readers); err != nil {
		return nil, err
	}
	defer func() { <-s.readers }()
	got, err := s.SQLiteStore.BulkGet(ctx, r, o)
	return got, s.guard.Explain(err)
}

// KeysLike implements state.KeysLiker.
func (s *Store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	keys, err := s.SQLiteStore.KeysLike(ctx, r)
	return keys, s.guard.Explain(err)
}

// acquire waits for room in a semaphore, and takes it.
func acquire(ctx context.Context, semaphore chan<- struct{}) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case semaphore <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
