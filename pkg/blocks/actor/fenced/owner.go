package fenced

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// The versions of the format of an owner key's value. Only a value that names a journal has version 2, so sidecars
// without support for journals refuse only the actors for which they would see a partial transaction.
const (
	ownerVersion            = 1
	ownerVersionWithJournal = 2
)

// owner is the value of an owner key.
type owner struct {
	Token   string `json:"token"`
	Version uint32 `json:"version"`
	// Write counts the writes of the activation. It shows whether a write without a response was executed.
	Write uint32 `json:"write"`
	// Host is the sidecar of the activation.
	Host sidecar `json:"host,omitzero"`
	// Former lists the sidecars whose apps have not confirmed a deactivation, and so may have a stale instance.
	Former []sidecar `json:"former,omitempty"`
	// Journal is the key with a transaction that is committed, but may not have reached all its keys.
	Journal keyName `json:"journal,omitempty"`

	etag string // empty if there is no owner key
}

// keyName is a key that is percent-encoded in JSON, because it can have any bytes.
type keyName string

// MarshalText implements encoding.TextMarshaler.
func (k keyName) MarshalText() ([]byte, error) { return []byte(url.PathEscape(string(k))), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *keyName) UnmarshalText(text []byte) error {
	name, err := url.PathUnescape(string(text))
	*k = keyName(name)
	return err
}

func (s *State) readOwner(ctx context.Context) (owner, error) {
	return s.store.readOwner(ctx, s.actorType, s.id)
}

func (s *Store) readOwner(ctx context.Context, actorType, id string) (owner, error) {
	item, err := s.backend.GetActorKey(ctx, actorType, id, OwnerKey)
	if err != nil {
		return owner{}, err
	}
	var o owner
	if json.Unmarshal(item.Data, &o) != nil {
		o = owner{} // it is nobody's, and a claim replaces it
	}
	if o.Version > ownerVersionWithJournal {
		return owner{}, fmt.Errorf("the key %s of actor %s/%s has the format %d, which a newer sidecar has written: upgrade this one", OwnerKey, actorType, id, o.Version)
	}
	if o.etag = item.ETag; o.etag == "" && len(item.Data) > 0 {
		return owner{}, fmt.Errorf("the state store gives no etag for the key %s of actor %s/%s: use another store for actors", OwnerKey, actorType, id)
	}
	return o, nil
}

// write executes the operations and puts the activation's token and the name of a journal into the owner key, if that
// is still as it was read.
func (s *State) write(ctx context.Context, read owner, journal string, operations []state.Operation) error {
	s.writes++
	next := owner{Token: s.token.String(), Write: s.writes, Host: *s.self, Former: s.formerAfter(read), Journal: keyName(journal)}
	return s.replace(ctx, read, next, operations)
}

// replace executes the operations and writes the owner key, if that is still as it was read.
func (s *State) replace(ctx context.Context, read, next owner, operations []state.Operation) error {
	next.Version = ownerVersion
	if next.Journal != "" {
		next.Version = ownerVersionWithJournal
	}
	value, err := json.Marshal(next)
	if err != nil {
		return err
	}
	fence := lasting(OwnerKey, value)
	if fence.ETag = read.etag; read.etag == "" {
		store, err := s.store.backend.ActorStore()
		if err != nil {
			return err
		}
		fence.Concurrency = contrib.FirstWrite
		if store.Unique != nil {
			maps.Copy(fence.Metadata, store.Unique.UniqueETags())
		}
	}
	// It comes first, so that databases with locks on rows order the transactions of an actor by it.
	return s.store.backend.TransactActorKeys(ctx, s.actorType, s.id, append([]state.Operation{fence}, operations...))
}

// lasting returns the operation that writes JSON which never expires. The store may have a default TTL.
func lasting(key string, value []byte) state.Operation {
	o := state.Operation{Type: upsert, SaveRequest: state.SaveRequest{Key: key, Value: value, JSON: true}}
	o.Metadata = map[string]string{"ttlInSeconds": "-1"}
	return o
}

// has reports whether the owner key has the activation's token, and not from an attempt that was given up.
func (s *State) has(o owner) bool { return o.Token == s.token.String() && o.Write >= s.claim }

// wrote reports whether the owner key comes from the activation's last write.
func (s *State) wrote(o owner) bool { return s.has(o) && o.Write == s.writes }
