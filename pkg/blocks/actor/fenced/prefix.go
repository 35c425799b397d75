package fenced

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// Ids and keys may both contain the separator, so the key "b||c" of the actor "a" is the key "c" of the actor "a||b".
// The keys in the store must stay Dapr's. So the first of two such actors that uses the prefix "a||b" says so in a
// key below that prefix, and the other one is refused. That key is written once and stays.

// prefixKey is that key, and prefixVersion the version of its format.
const (
	prefixKey     = "__dapr_prefix"
	prefixVersion = 1
)

// maxPrefixes limits the prefixes that an activation remembers as checked.
const maxPrefixes = 1000

// errShared is wrapped, with ErrInvalid, by the error for a prefix that another actor uses.
var errShared = errors.New("two actors would share keys")

// prefix is a text that the keys of two actors could begin with.
type prefix struct {
	text string
	// use is "id" if it belongs to the id of its actor, and "key" if it ends within a key.
	use string
}

// prefixValue is the value of a prefixKey.
type prefixValue struct {
	Version uint32 `json:"version"`
	Use     string `json:"use"`
}

// prefixesOf returns what ID||KEY has before its second and each later separator, up to the first one after the id's
// own. Separators can overlap, as in "a|||b".
func prefixesOf(id, key string) (all []prefix) {
	if !strings.Contains(id, "|") && !strings.Contains(key, "|") {
		return nil
	}
	whole := id + component.KeySeparator + key
	for i := strings.Index(whole, component.KeySeparator) + 1; i < len(whole); i++ {
		switch {
		case !strings.HasPrefix(whole[i:], component.KeySeparator):
		case i > len(id):
			return append(all, prefix{whole[:i], "key"})
		default:
			all = append(all, prefix{whole[:i], "id"})
		}
	}
	return all
}

// checkPrefixes returns an error if a key may be that of another actor.
func (s *Store) checkPrefixes(ctx context.Context, actorType, id, key string) error {
	for _, p := range prefixesOf(id, key) {
		if _, err := s.readPrefix(ctx, actorType, p); err != nil {
			return err
		}
	}
	return nil
}

// readPrefix reports whether a prefix is recorded with this use. It fails if it has the other one.
func (s *Store) readPrefix(ctx context.Context, actorType string, p prefix) (found bool, err error) {
	item, err := s.backend.GetActorKey(ctx, actorType, p.text, prefixKey)
	if e, ok := errors.AsType[*apierror.Error](err); ok && e.HTTP == http.StatusBadRequest && p.use == "key" {
		return true, nil // the store cannot have so long a key, so no id can take the prefix
	}
	if err != nil || len(item.Data) == 0 {
		return false, err
	}
	var v prefixValue
	switch err := json.Unmarshal(item.Data, &v); {
	case err != nil || v.Version != prefixVersion:
		return false, fmt.Errorf("the key %.100q of the actor type %s is damaged, or a newer sidecar has written it: upgrade this one, or delete the key",
			p.text+component.KeySeparator+prefixKey, actorType)
	case v.Use != p.use:
		return false, fmt.Errorf(`%w: %w: in the store, %.100q is the beginning of the %s of another actor of the type %s: use another separator than "||" in this %s`,
			ErrInvalid, errShared, p.text, map[string]string{"id": "id", "key": "id and a key"}[v.Use], actorType, p.use)
	}
	return true, nil
}

// takePrefixes is checkPrefixes for an activation, which also keeps other actors from using them. s must be locked.
func (s *State) takePrefixes(ctx context.Context, key string) error {
	if _, ok := s.store.backend.(*inSlot); ok { // the actor's own State has done it
		return nil
	}
	for _, p := range prefixesOf(s.id, key) {
		if s.prefixes[p.text] {
			continue
		}
		if err := s.store.takePrefix(ctx, s.actorType, p); err != nil {
			return err
		}
		if s.prefixes == nil || len(s.prefixes) == maxPrefixes {
			s.prefixes = make(map[string]bool)
		}
		s.prefixes[strings.Clone(p.text)] = true
	}
	return nil
}

func (s *Store) takePrefix(ctx context.Context, actorType string, p prefix) error {
	if found, err := s.readPrefix(ctx, actorType, p); found || err != nil {
		return err
	}
	value, err := json.Marshal(prefixValue{Version: prefixVersion, Use: p.use})
	if err != nil {
		return err
	}
	first := lasting(prefixKey, value)
	first.Concurrency = contrib.FirstWrite
	failure := s.backend.TransactActorKeys(ctx, actorType, p.text, []state.Operation{first})
	if failure == nil {
		return nil
	}
	if found, err := s.readPrefix(ctx, actorType, p); found || err != nil { // another actor was faster
		return err
	}
	return failure
}
