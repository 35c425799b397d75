package conversation

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// maxCached is the size of all responses in one cache, in bytes.
const maxCached = 16 << 20

// cache keeps the responses of a model, so that the same request is not paid twice. All responses
// expire after the same time, so the oldest expires first. It is safe for concurrent use.
//
// The caches of the component library grow without a limit.
type cache struct {
	ttl time.Duration

	mu        sync.Mutex
	responses map[string]*runtimev1.ConversationResponseAlpha2
	order     []cached // the oldest first
	size      int
}

type cached struct {
	key     string
	expires time.Time
	size    int
}

// newCache returns nil if the component does not want a cache.
func newCache(spec component.Spec) (*cache, error) {
	long, _ := spec.Property("responseCacheTTL")
	short, _ := spec.Property("cacheTTL")
	value := cmp.Or(long, short)
	if value == "" {
		return nil, nil
	}
	ttl, err := schedule.ParseDuration(value)
	if err != nil || ttl < 0 {
		return nil, fmt.Errorf("conversation component %s: responseCacheTTL is %q: want a duration, such as \"10m\"", spec.LogName(), value)
	}
	if ttl == 0 {
		return nil, nil
	}
	return &cache{ttl: ttl, responses: make(map[string]*runtimev1.ConversationResponseAlpha2)}, nil
}

// keyOf returns a hash of the whole request.
func keyOf(in *runtimev1.ConversationRequestAlpha2) string {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(in)
	if err != nil { // a text that is no UTF-8
		return ""
	}
	hash := sha256.Sum256(data)
	return string(hash[:])
}

// get returns nil if there is no response. Nobody may change the response.
func (c *cache) get(key string) *runtimev1.ConversationResponseAlpha2 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(maxCached)
	return c.responses[key]
}

func (c *cache) put(key string, response *runtimev1.ConversationResponseAlpha2) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := proto.Size(response) + 200 // for the entry itself
	if _, known := c.responses[key]; known || key == "" || size > maxCached {
		return
	}
	c.drop(maxCached - size)
	c.responses[key] = response
	c.order = append(c.order, cached{key, time.Now().Add(c.ttl), size})
	c.size += size
}

// drop deletes what has expired, and the oldest responses until the others fit into the limit.
func (c *cache) drop(limit int) {
	now := time.Now()
	for len(c.order) > 0 && (c.size > limit || !now.Before(c.order[0].expires)) {
		oldest := c.order[0]
		c.order = c.order[1:]
		c.size -= oldest.size
		delete(c.responses, oldest.key)
	}
}
