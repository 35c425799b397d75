package store

import (
	"bytes"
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

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// This file encrypts the rows of actors and workflows. All callers see plaintext values, so a row that one of them
// copies to another key is sealed again under its new name.

// EncryptActors is the metadata name of the setting.
const EncryptActors = "encryptActorState"

// Records from before encryption have no sealed rows, and a reader of that format would take such rows for corrupt. So the
// row "metadata" of a sealed instance ends with SealMark, which names a newer format: protobuf field 1000, with the version 2.
// The mark must outlast the setting. Each write of that row is conditional, so its ETag carries the mark from one write to the
// next.
const (
	InstanceRow = "metadata"
	SealMark    = "\xc2\x3e\x05\x08\x02\xa0\x06\x01"
	MarkedETag  = "sealed:"
)

// keepUnreadable is how long the last row that could not be opened stays a symptom.
const keepUnreadable = 5 * time.Minute

// Sealer seals and opens the rows of one store. It is safe for concurrent use.
type Sealer struct {
	store string
	// Keys is empty if the store has none. The first one seals, if on is set.
	Keys []EnvelopeKey
	On   bool
	// Forgotten is true if the store has an encryption key and holds actor state, but its component does not mention
	// the setting.
	Forgotten bool

	mu         sync.Mutex
	unreadable symptom.Symptom
}

// newSealer reads the setting of a store whose cipher may be nil.
func newSealer(spec component.Spec, c *Cipher, forActors bool) (*Sealer, error) {
	setting, _ := spec.Property(EncryptActors)
	s := &Sealer{store: spec.Name, On: kitstrings.IsTruthy(setting), Forgotten: forActors && c != nil && setting == ""}
	switch {
	case !s.On && setting != "" && !strings.EqualFold(setting, "false"):
		return nil, fmt.Errorf(`metadata %s is %.20q: use "true" or "false"`, EncryptActors, setting)
	case s.On && c == nil:
		return nil, fmt.Errorf("metadata %s needs a %s that is a secretKeyRef: make one with `openssl rand -hex 32`", EncryptActors, PrimaryKey)
	case c != nil:
		for _, key := range c.keys {
			s.Keys = append(s.Keys, key.forActors)
		}
	}
	return s, nil
}

// ActorsSetting returns the store's value for stateapi.StoreKeys.Actors.
func (s *Store) ActorsSetting() string {
	switch {
	case !s.ForActors || s.Sealer.Forgotten:
		return stateapi.ActorsUnset
	case s.Sealer.On:
		return stateapi.ActorsOn
	}
	return stateapi.ActorsOff
}

// IsInstanceRow reports whether a key of an actor is the metadata of a workflow instance.
func IsInstanceRow(actorType, key string) bool {
	return key == InstanceRow && reservedactor.IsKind(actorType, reservedactor.Workflow)
}

// hasPayload reports whether a row can have users' data. The others stay readable without a key, for the index of
// instances and for the fence of package actor/fenced.
func hasPayload(actorType, key string) bool {
	if reservedactor.Is(actorType) {
		return reservedactor.IsKind(actorType, reservedactor.Workflow) && key != InstanceRow
	}
	return key != prefixRow && !isOwnerRow(key)
}

func isOwnerRow(key string) bool { return key == OwnerRow || strings.HasPrefix(key, OwnerRow+"{") }

// TransactSealed is Transact for the view of an actor. It changes the operations.
func (s *Store) TransactSealed(ctx context.Context, actorType string, operations []Operation, partition map[string]string) error {
	var marked *Operation
	for i := range operations {
		o := &operations[i]
		if !IsInstanceRow(actorType, o.Key) {
			if err := s.Sealer.seal(actorType, s.Prefix, o); err != nil {
				return stateerr.Transaction(s.Name, err)
			}
			continue
		}
		var wasMarked bool
		o.ETag, wasMarked = strings.CutPrefix(o.ETag, MarkedETag)
		if (wasMarked || s.Sealer.On) && o.Type == string(contrib.OperationUpsert) {
			o.Value = slices.Concat(o.Value, []byte(SealMark))
			marked = o
		}
	}
	err := s.Transact(ctx, operations, partition)
	// This also follows an error, because the caller may find that the write has taken effect.
	if marked != nil && marked.NewETag != nil {
		etag := *marked.NewETag
		if etag == "" && s.Can.ETagPredictor != nil {
			etag = s.Can.ETagPredictor.NextETag(marked.ETag, marked.Metadata)
		}
		if etag != "" {
			*marked.NewETag = MarkedETag + etag
		}
	}
	return err
}

// seal replaces the value of an operation with what the store gets. An empty value stays empty, because it means "none".
func (s *Sealer) seal(actorType, prefix string, o *Operation) error {
	looksSealed := IsEnvelope(o.Value)
	switch {
	case looksSealed && reservedactor.Is(actorType):
		// A workflow has read a row with Item.Err, and would wrap it in a second envelope.
		return errors.New("the row " + o.Key + " cannot be moved until its encryption key is back")
	case s.On && len(o.Value) > 0 && hasPayload(actorType, o.Key):
		o.Value = s.Keys[0].Seal(prefix+o.Key, o.Value)
	case looksSealed:
		o.Value = EscapeEnvelope(o.Value)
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

// Open gives the item of an actor's key the value and the ETag that callers see. prefix begins the actor's keys in
// the store. If the row cannot be opened, the item keeps its envelope, and gets an Err.
func (s *Sealer) Open(actorType, prefix, key string, item *Item) {
	if IsInstanceRow(actorType, key) {
		if row, marked := bytes.CutSuffix(item.Data, []byte(SealMark)); marked {
			item.Data = row
			item.ETag = MarkedETag + item.ETag
		}
		return
	}
	if !IsEnvelope(item.Data) {
		return
	}
	value, err := OpenEnvelope(s.Keys, prefix+key, item.Data)
	if err == nil {
		item.Data = value
		return
	}
	item.Err = fmt.Sprintf("the state store %s cannot decrypt the row %.100s: %v", s.store, key, err)
	s.noteUnreadable(fmt.Sprintf("cannot decrypt %.200s: %v", prefix+key, err))
}

func (s *Sealer) noteUnreadable(why string) {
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

// Symptoms has one element if a row could not be opened recently.
func (s *Sealer) Symptoms() []symptom.Symptom {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.unreadable.Last) > keepUnreadable {
		return nil
	}
	return []symptom.Symptom{s.unreadable}
}

// Encrypts reports whether the store's setting applies to an actor's row.
func (s *Sealer) Encrypts(row *AppRow) bool {
	return s.On && len(row.Value) > 0 && hasPayload(row.ActorType, row.Name)
}

// Marked adds SealMark to the metadata of an instance if the store seals its other rows.
func (s *Sealer) Marked(metadata []byte) []byte {
	if !s.On || bytes.HasSuffix(metadata, []byte(SealMark)) {
		return metadata
	}
	return slices.Concat(metadata, []byte(SealMark))
}
