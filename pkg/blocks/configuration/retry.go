package configuration

import (
	"errors"
	"maps"
	"time"

	contrib "github.com/dapr/components-contrib/configuration"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// errSendAgain means that the client has failed an item, and that its subscription goes on.
var errSendAgain = errors.New("the client has failed the item")

// retrySpacing is the least pause between two rounds of retries, for each item in a round.
const retrySpacing = 20 * time.Millisecond

// failedItems has the items that a client has failed. They are sent again together, in rounds, so that they do not hold up
// the changes of other keys. One goroutine uses it, and its zero value works.
type failedItems struct {
	items Items
	// rounds counts the rounds since the client last had all items.
	rounds int
	timer  <-chan time.Time
}

// note takes the result of sending an item, and returns it unless it is errSendAgain.
func (f *failedItems) note(key string, item *contrib.Item, result error) error {
	if !errors.Is(result, errSendAgain) {
		delete(f.items, key)
		return result
	}
	if f.items == nil {
		f.items = make(Items)
	}
	f.items[key] = item
	return nil
}

// due returns a channel that has a value when the next round is due. It is nil while no item has failed.
func (f *failedItems) due() <-chan time.Time {
	switch {
	case len(f.items) == 0:
		*f = failedItems{}
	case f.timer == nil:
		f.rounds++
		f.timer = time.After(max(backoff.Persistent(f.rounds), time.Duration(len(f.items))*retrySpacing))
	}
	return f.timer
}

// take returns the items of the round that is due. They count as failed until note has their success.
func (f *failedItems) take() Items {
	f.timer = nil
	return maps.Clone(f.items)
}

// putBack makes failed items wait for the client again, except those of which a newer version waits.
func (s *subscription) putBack(items Items) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, item := range items {
		if s.waiting[key] == nil {
			s.order = append(s.order, key)
			s.waiting[key] = item
		}
	}
	goroutine.Wake(s.wake)
}
