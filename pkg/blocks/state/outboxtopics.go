package state

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Only a sidecar with the same database can find the marker of a transaction. But two projects can have the same app ID
// and the same broker. So each database has an ID, and an internal topic of its own, whose name ends with that ID.
//
// The topic without an ID is shared by all databases. Sidecars that know no IDs send to it, so all sidecars read it.
// The others send to it only if the user has named it, or if the broker does not create their own topic.

const (
	// databaseValue is before the ID in the value of store.DatabaseKey, a string in JSON.
	databaseValue = "database v1 "
	// rereadAfter is how long a sidecar caches the ID that it has read.
	rereadAfter = time.Second
	// foreignLimit is how long a message for another database goes back to the broker. That database may not exist any more.
	foreignLimit = time.Hour
)

// database is the ID of a database, and when a sidecar has read it.
type database struct {
	id   string
	read time.Time
}

// databaseID returns the ID of the database of a store with an outbox. The first sidecar chooses it. If the database
// loses it, a sidecar that knows it saves it again: the next sidecar must find the topic with the waiting messages.
func (s *storeComponent) databaseID(ctx context.Context) (string, error) {
	known := s.outbox.database.Load()
	if known == nil {
		known = &database{id: uuid.NewString()[:8]}
	} else if time.Since(known.read) < rereadAfter {
		return known.id, nil
	}
	plain := *s.Store
	plain.Cipher = nil // the ID outlasts the keys for encryption
	read := GetRequest{Key: store.DatabaseKey, Consistency: contrib.Strong}
	item, err := plain.Get(ctx, read)
	if err == nil && len(item.Data) == 0 {
		notSaved := plain.Save(ctx, []SaveRequest{{
			Key: store.DatabaseKey, Value: []byte(`"` + databaseValue + known.id + `"`), JSON: true,
			Condition: Condition{Concurrency: contrib.FirstWrite, Metadata: map[string]string{"ttlInSeconds": "-1"}},
		}})
		if item, err = plain.Get(ctx, read); len(item.Data) == 0 { // another sidecar may have been faster
			err = cmp.Or(notSaved, err)
		}
	}
	if err != nil {
		return "", err
	}
	id, ok := strings.CutPrefix(strings.Trim(string(item.Data), `"`), databaseValue)
	if !ok {
		return "", fmt.Errorf("the key %s does not have the ID of the database for the outbox: delete it", store.DatabaseKey)
	}
	if old := s.outbox.database.Swap(&database{id, time.Now()}); old == nil || old.id != id {
		goroutine.Wake(s.outbox.newID)
	}
	return id, nil
}

// own returns the internal topic of a database.
func (o *outbox) own(database string) topicName {
	return topicName{o.shared.pubsub, o.shared.topic + "-" + database}
}

// announce sends the events of a transaction to the internal topic.
func (b *Block) announce(ctx context.Context, s *storeComponent, a *announcement) error {
	send := func(to topicName) error {
		a.Time = time.Now()
		data, err := json.Marshal(a)
		if err != nil {
			return err
		}
		return b.broker.SendInternal(ctx, to.pubsub, to.topic, data)
	}
	o := s.outbox
	if o.named || o.ownFails.Load() {
		return send(o.shared)
	}
	ownErr := send(o.own(a.Database))
	if ownErr == nil || errors.Is(ctx.Err(), context.Canceled) {
		return ownErr
	}
	// If the caller's deadline has passed, only the next transaction can use the other topic.
	err := send(o.shared)
	if err != nil && ctx.Err() == nil {
		return err
	}
	if !o.ownFails.Swap(true) {
		b.log.Warn("the outbox cannot use the topic of its database, and uses "+o.shared.topic+": if the broker creates no topics, set outboxInternalTopic to that name",
			"component", s.Name, "error", ownErr)
	}
	return err
}

// Work publishes the events of outboxes until ctx ends.
func (b *Block) Work(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	var received sync.Map // stores can share a topic
	receive := func(from topicName) {
		if _, already := received.LoadOrStore(from, true); !already {
			group.Go(func() { b.broker.ReceiveInternal(ctx, from.pubsub, from.topic, b.deliver) })
		}
	}
	b.stores.Follow(ctx, func(open context.Context, _ string, s *storeComponent) {
		if s.outbox == nil {
			return
		}
		receive(s.outbox.shared)
		for s.Can.Transactional != nil && !s.outbox.named {
			var retry <-chan time.Time
			if id, err := s.databaseID(open); err == nil {
				receive(s.outbox.own(id))
			} else {
				b.log.Debug("cannot read the ID of the database for the outbox; trying again", "component", s.Name, "error", err)
				retry = time.After(backoff.Jitter(time.Second))
			}
			select {
			case <-retry:
			case <-s.outbox.newID:
			case <-open.Done():
				return
			}
		}
	})
}

// isForeign reports whether the transaction belongs to another database than that of this sidecar's store.
func (b *Block) isForeign(ctx context.Context, a *announcement) (bool, error) {
	open, err := b.open(a.Store)
	if err != nil {
		return false, err
	}
	defer open.Release()
	if a.Database == "" || open.Component.outbox == nil {
		return false, nil
	}
	id, err := open.Component.databaseID(ctx)
	return id != a.Database, err
}
