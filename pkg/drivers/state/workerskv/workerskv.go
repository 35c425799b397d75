// Package workerskv is the state store for Cloudflare Workers KV: the driver of components-contrib, with the rule for its keys.
package workerskv

import (
	"context"
	"encoding/json"
	"net/url"

	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/cloudflare/workerskv"
	"github.com/dapr/components-contrib/state/utils"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

type store struct {
	*library.CFWorkersKV
	driver.OneByOne
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	s := store{CFWorkersKV: library.NewCFWorkersKV(log).(*library.CFWorkersKV)}
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// Get implements state.Store.
func (s store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	return s.CFWorkersKV.Get(watchhttp.Context(ctx), r)
}

// Set implements state.Store.
func (s store) Set(ctx context.Context, r *state.SetRequest) error {
	return s.CFWorkersKV.Set(watchhttp.Context(ctx), r)
}

// Delete implements state.Store.
func (s store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.CFWorkersKV.Delete(watchhttp.Context(ctx), r)
}

// CheckKey implements driver.KeyChecker. The driver's worker uses a key as it is in the URL, without decoding it.
func (store) CheckKey(key string) error {
	const maxBytes = 512
	if key == "." || key == ".." {
		return driver.KeyErrorf("a key must not be . or ..")
	}
	if n := len(url.PathEscape(key)); n > maxBytes {
		return driver.KeyErrorf("a key must have at most %d bytes with its prefix when it is escaped for a URL, and this one has %d", maxBytes, n)
	}
	return nil
}

// CheckWrite implements driver.WriteChecker.
func (store) CheckWrite(_ context.Context, r *state.SetRequest) error {
	const maxValue = 25 << 20
	seconds, err := utils.ParseTTL64(r.Metadata)
	if err != nil {
		return err
	}
	if seconds != nil && *seconds > 0 && *seconds < 60 {
		return driver.KeyErrorf("a time to live must be at least 60 seconds: import again in a minute, when the value has expired")
	}
	value, err := utils.Marshal(r.Value, json.Marshal)
	if len(value) > maxValue {
		return driver.KeyErrorf("a value must have at most %d bytes, and this one has %d", maxValue, len(value))
	}
	return err
}
