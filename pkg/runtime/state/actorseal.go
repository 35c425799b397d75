package state

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/internal/security/keyusage"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/envelope"
)

// This file encrypts the rows of actors and workflows. All callers see plaintext values, so a row that one of them
// copies to another key is sealed again under its new name.

// encryptActors is the metadata name of the setting.
const encryptActors = "encryptActorState"

// Older sidecars would treat sealed rows as corrupt, and fail their workflow instance. So the row "metadata" of such an
// instance ends with sealMark, which they read as a newer format: protobuf field 1000, with the version 2. The mark
// must outlast the setting. Each write of that row is conditional, so its ETag carries the mark from one write to the
// next.
const (
	instanceRow = "metadata"
	sealMark    = "\xc2\x3e\x05\x08\x02\xa0\x06\x01"
	markedETag  = "sealed:"
)

// Reencrypted reports whether two ETags of a workflow's metadata show that the instance's encryption was turned on or
// off between them. "dapr state reencrypt" does that without changing the value that readers see.
func Reencrypted(before, after string) bool {
	return strings.HasPrefix(before, markedETag) != strings.HasPrefix(after, markedETag)
}

// keepUnreadable is how long the last row that could not be opened stays a symptom.
const keepUnreadable = 5 * time.Minute

// sealer seals and opens the rows of one store. It is safe for concurrent use.
type sealer struct {
	store string
	// keys is empty if the store has none. The first one seals, if on is set.
	keys []envelope.Key
	on   bool
	// forgotten is true if the store has an encryption key and holds actor state, but its component does not mention
	// the setting.
	forgotten bool

	mu         sync.Mutex
	unreadable symptom.Symptom
}

// newSealer reads the setting of a store whose cipher may be nil.
func newSealer(spec component.Spec, c *cipher, forActors bool) (*sealer, error) {
	setting, _ := spec.Property(encryptActors)
	s := &sealer{store: spec.Name, on: kitstrings.IsTruthy(setting), forgotten: forActors && c != nil && setting == ""}
	switch {
	case !s.on && setting != "" && !strings.EqualFold(setting, "false"):
		return nil, fmt.Errorf(`metadata %s is %.20q: use "true" or "false"`, encryptActors, setting)
	case s.on && c == nil:
		return nil, fmt.Errorf("metadata %s needs a %s that is a secretKeyRef: make one with `openssl rand -hex 32`", encryptActors, primaryKey)
	case c != nil:
		for _, key := range c.keys {
			s.keys = append(s.keys, key.forActors)
		}
	}
	return s, nil
}

// actorsSetting returns the store's value for keyusage.Store.Actors.
func (s *store) actorsSetting() string {
	switch {
	case !s.forActors || s.sealer.forgotten:
		return keyusage.ActorsUnset
	case s.sealer.on:
		return keyusage.ActorsOn
	}
	return keyusage.ActorsOff
}

func isInstanceRow(actorType, key string) bool {
	return key == instanceRow && reservedactor.IsKind(actorType, reservedactor.Workflow)
}

// hasPayload reports whether a row can have users' data. The others stay readable without a key, for the index of
// instances and for the fence of package actor/fenced.
func hasPayload(actorType, key string) bool {
	if reservedactor.Is(actorType) {
		return reservedactor.IsKind(actorType, reservedactor.Workflow) && key != instanceRow
	}
	return key != prefixRow && !isOwnerRow(key)
}

func isOwnerRow(key string) bool { return key == ownerRow || strings.HasPrefix(key, ownerRow+"{") }

// transactSealed is transact for the view of an actor. It changes the operations.
func (s *store) transactSealed(ctx context.Context, actorType string, operations []Operation, partition map[string]string) error {
	var marked *Operation
	for i := range operations {
		o := &operations[i]
		if !isInstanceRow(actorType, o.Key) {
			if err := s.sealer.seal(actorType, s.prefix, o); err != nil {
				return errTransaction(s.name, err)
			}
			continue
		}
		var wasMarked bool
		o.ETag, wasMarked = strings.CutPrefix(o.ETag, markedETag)
		if (wasMarked || s.sealer.on) && o.Type == string(contrib.OperationUpsert) {
			o.Value = slices.Concat(o.Value, []byte(sealMark))
			marked = o
		}
	}
	err := s.transact(ctx, operations, partition)
	// This also follows an error, because the caller may find that the write has taken effect.
	if marked != nil && marked.NewETag != nil {
		etags, _ := s.driver.(ETagPredictor)
		if etag := cmp.Or(*marked.NewETag, ActorStore{etags: etags}.NextETag(marked.ETag, marked.Metadata)); etag != "" {
			*marked.NewETag = markedETag + etag
		}
	}
	return err
}

// seal replaces the value of an operation with what the store gets. An empty value stays empty, because it means "none".
func (s *sealer) seal(actorType, prefix string, o *Operation) error {
	looksSealed := envelope.Is(o.Value)
	switch {
	case looksSealed && reservedactor.Is(actorType):
		// A workflow has read a row with Item.Err, and would wrap it in a second envelope.
		return errors.New("the row " + o.Key + " cannot be moved until its encryption key is back")
	case s.on && len(o.Value) > 0 && hasPayload(actorType, o.Key):
		o.Value = s.keys[0].Seal(prefix+o.Key, o.Value)
	case looksSealed:
		o.Value = envelope.Escape(o.Value)
	default:
		return nil
	}
	o.JSON, o.ContentType = false, ""
	if o.Metadata["contentType"] != "" { // Redis would parse the value as JSON.
		o.Metadata = maps.Clone(o.Metadata)
		delete(o.Metadata, "contentType")
	}
	return nil
}

// open gives the item of an actor's key the value and the ETag that callers see. prefix is that of the actor's keys in
// the store. If the row cannot be opened, the item keeps its envelope, and gets an Err.
func (s *sealer) open(actorType, prefix, key string, item *Item) {
	if isInstanceRow(actorType, key) {
		if row, marked := bytes.CutSuffix(item.Data, []byte(sealMark)); marked {
			item.Data = row
			item.ETag = markedETag + item.ETag
		}
		return
	}
	if !envelope.Is(item.Data) {
		return
	}
	value, err := envelope.Open(s.keys, prefix+key, item.Data)
	if err == nil {
		item.Data = value
		return
	}
	item.Err = fmt.Sprintf("the state store %s cannot decrypt the row %.100s: %v", s.store, key, err)
	s.noteUnreadable(fmt.Sprintf("cannot decrypt %.200s: %v", prefix+key, err))
}

func (s *sealer) noteUnreadable(why string) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.unreadable.Last) > keepUnreadable {
		s.unreadable = symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Component, Name: s.store}, Since: now}
	}
	s.unreadable.Count++
	s.unreadable.Last = now
	s.unreadable.Error = why
}

// unreadableRows returns a symptom if a row could not be opened recently. A reload of the store clears the symptom.
func (b *Block) unreadableRows(context.Context) []symptom.Symptom {
	open, err := b.openForActors()
	if err != nil {
		return nil
	}
	defer open.Release()
	s := open.Component.sealer
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.unreadable.Last) > keepUnreadable {
		return nil
	}
	return []symptom.Symptom{s.unreadable}
}
