package diagnostics

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// minSecret is the size of the shortest value that is hidden, in bytes. Stores also have words such as "admin".
	minSecret = 8
	// maxSecrets and maxSecretBytes limit the number and the total size of the remembered values. Those that were served
	// longest ago are forgotten first.
	maxSecrets, maxSecretBytes = 1000, 256 << 10
	// maxSecret is how much of a value is remembered, in bytes, so that one large value does not push out all others.
	maxSecret = 16 << 10
)

// servedSecrets has the values that the app has read from secret stores. The zero value is empty.
type servedSecrets struct {
	// reads counts the values that were served, and so orders them.
	reads atomic.Int64

	mu      sync.RWMutex
	byValue map[string]*servedSecret
	// bySize begins with the longest value, because one may contain another.
	bySize []*servedSecret
	bytes  int
}

type servedSecret struct {
	value    string
	lastRead atomic.Int64
	// spellings is nil for a value that is no secret. It is computed at the first failure, which a healthy app never has.
	spellings func() *secrettext.Values
}

// Served notes the values of a secret that the app has read, for Hide. A known value costs one lookup.
func (r *Recorder) Served(values map[string]string) {
	if r == nil {
		return
	}
	for _, value := range values {
		value = strings.TrimSpace(value)
		if len(value) >= minSecret {
			r.secrets.add(value[:min(len(value), maxSecret)])
		}
	}
}

func (s *servedSecrets) add(value string) {
	s.mu.RLock()
	known := s.byValue[value]
	s.mu.RUnlock()
	if known == nil {
		known = s.insert(strings.Clone(value))
	}
	known.lastRead.Store(s.reads.Add(1))
}

func (s *servedSecrets) insert(value string) *servedSecret {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.byValue[value]; known != nil {
		return known
	}
	for len(s.bySize) == maxSecrets || s.bytes+len(value) > maxSecretBytes {
		s.removeOldest()
	}
	if s.byValue == nil {
		s.byValue = make(map[string]*servedSecret)
	}
	secret := &servedSecret{value: value, spellings: sync.OnceValue(func() *secrettext.Values { return spellingsOf(value) })}
	at, _ := slices.BinarySearchFunc(s.bySize, len(value), func(other *servedSecret, size int) int { return size - len(other.value) })
	s.bySize = slices.Insert(s.bySize, at, secret)
	s.byValue[value] = secret
	s.bytes += len(value)
	return secret
}

func (s *servedSecrets) removeOldest() {
	oldest := 0
	for i, secret := range s.bySize {
		if secret.lastRead.Load() < s.bySize[oldest].lastRead.Load() {
			oldest = i
		}
	}
	value := s.bySize[oldest].value
	s.bySize = slices.Delete(s.bySize, oldest, oldest+1)
	delete(s.byValue, value)
	s.bytes -= len(value)
}

// spellingsOf returns nil for the path of an existing file. A bulk read of the store for environment variables serves
// HOME, and no message could name a file of the user any more.
func spellingsOf(value string) *secrettext.Values {
	if filepath.IsAbs(value) {
		if _, err := os.Stat(value); err == nil {
			return nil
		}
	}
	return secrettext.InAnyEncoding([]string{value})
}

// Hides reports whether Hide can have an effect.
func (r *Recorder) Hides() bool { return r != nil && r.secrets.reads.Load() > 0 }

// Hide returns the text without the secrets that were served. Its cost grows with their number, so it is for failures.
// Public names stay readable: "localhost", app IDs, topics, actor types, activities and the app's components.
func (r *Recorder) Hide(text string) string {
	if !r.Hides() {
		return text
	}
	r.secrets.mu.RLock()
	all := slices.Clone(r.secrets.bySize)
	r.secrets.mu.RUnlock()
	hidden := text
	for _, secret := range all {
		if secret.spellings() != nil {
			hidden = hideStart(secret.spellings().Hide(hidden), secret.value)
		}
	}
	return r.withPublicNames(text, hidden)
}

// hideStart hides the start of a secret at which the text was cut, before an ellipsis or at its end. For the secret
// "plum-harbor-42", "no key plum-harb…" becomes "no key ***…".
func hideStart(text, secret string) string {
	if !strings.Contains(text, secret[:minSecret]) {
		return text
	}
	parts := strings.Split(text, "…")
	for i, part := range parts {
		at := strings.LastIndex(part, secret[:minSecret])
		if at >= 0 && strings.HasPrefix(secret, part[at:]) {
			parts[i] = part[:at] + secrettext.Placeholder
		}
	}
	return strings.Join(parts, "…")
}
