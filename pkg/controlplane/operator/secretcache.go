package operator

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
)

// recentSecret is the age up to which a read of a Secret counts as current. A failed read is not repeated earlier.
const recentSecret = 2 * time.Second

// secretCache lets all sidecars share the reads of a Secret. It does not check who may have one.
type secretCache struct {
	c      *cluster
	log    *slog.Logger
	recent time.Duration // recentSecret, except in tests

	mu    sync.Mutex
	reads map[types.NamespacedName]*secretRead
}

// secretRead is one request to the API server. The first call of result sends it, and the others wait for it.
type secretRead struct {
	began  time.Time
	result func() (map[string][]byte, error)
}

func newSecretCache(c *cluster, log *slog.Logger) *secretCache {
	return &secretCache{c: c, log: log, recent: recentSecret, reads: make(map[types.NamespacedName]*secretRead)}
}

// get returns the data of a Secret, from a read that has not begun before since. The caller must not change it.
// While the API server fails, its last response counts.
func (s *secretCache) get(key types.NamespacedName, since time.Time) (map[string][]byte, error) {
	recently := time.Now().Add(-s.recent)
	data, err := s.read(key, since).result()
	if unanswered(err) && since.Before(recently) {
		return s.read(key, recently).result()
	}
	return data, err
}

func (s *secretCache) read(key types.NamespacedName, since time.Time) *secretRead {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.reads[key]
	if last != nil && !last.began.Before(since) {
		return last
	}
	s.reads[key] = &secretRead{time.Now(), sync.OnceValues(func() (map[string][]byte, error) {
		// The read belongs to no caller, so a sidecar that disconnects does not fail the others.
		ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
		defer cancel()
		secret, err := s.c.secrets.Get(ctx, key.Namespace, key.Name)
		if err == nil {
			return secret.Data, nil
		}
		if unanswered(err) && last != nil {
			s.log.Warn(fmt.Sprintf("cannot check whether the Secret %s has changed", key), "error", err)
			if data, lastErr := last.result(); !unanswered(lastErr) {
				return data, lastErr
			}
		}
		return nil, err
	})}
	return s.reads[key]
}

// unanswered reports whether an error leaves open what the operator may have of a Secret.
func unanswered(err error) bool {
	return err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err)
}

func (s *secretCache) forget(key types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.reads, key)
}

// forgetBefore forgets the Secrets that have not been read since a time.
func (s *secretCache) forgetBefore(since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.reads, func(_ types.NamespacedName, r *secretRead) bool { return r.began.Before(since) })
}
