package redis

import (
	"context"
	_ "embed" // the scripts
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/dapr/components-contrib/contenttype"
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

var (
	//go:embed entry.lua
	entryScript string
	//go:embed memory.lua
	memoryScript string
	//go:embed write.lua
	operationsScript string

	writeScript = entryScript + memoryScript + operationsScript
)

var writeScriptHash = redis.NewScript(writeScript).Hash()

// Set implements state.Store.
func (s *Store) Set(ctx context.Context, r *state.SetRequest) error {
	w, err := s.set(r, false)
	if err != nil {
		return err
	}
	return s.write(ctx, w)
}

// ComparesValues tells the building block that a save takes the metadata stateapi.ExpectedValue.
func (*Store) ComparesValues() {}

// Delete implements state.Store.
func (s *Store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	w, err := remove(r)
	if err != nil {
		return err
	}
	return s.write(ctx, w)
}

// Multi implements state.TransactionalStore. With shards, all keys must be in one hash slot.
func (s *Store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	writes := make([]write, len(r.Operations))
	var indexes []write
	for i, o := range r.Operations {
		var err error
		switch o := o.(type) {
		case state.SetRequest:
			writes[i], err = s.set(&o, isJSON(r.Metadata))
		case state.DeleteRequest:
			writes[i], err = remove(&o)
		default:
			err = fmt.Errorf("redis: unsupported operation %s", o.Operation())
		}
		if err != nil {
			return err
		}
		if !s.sharded.Load() {
			indexes = append(indexes, s.indexWrites(writes[i], o.GetMetadata())...)
		}
	}
	if len(indexes) > 0 {
		writes = slices.Concat(writes, indexes)
	}
	return s.write(ctx, writes...)
}

// write is one operation of the script. See write.lua for the fields.
type write struct {
	what, key, etag string
	expected        string // follows the etag in the script's argument
	first           string // the version that the key gets, after a "+"; it follows an etag that is empty or absent
	value           []byte
	ttl             int  // seconds
	strong          bool // the replicas must have it before the call returns
}

// absent is the etag that a write has if the key must not exist.
const absent = "-"

func (s *Store) set(r *state.SetRequest, asJSON bool) (write, error) {
	w := write{what: "set", key: r.Key, strong: r.Options.Consistency == state.Strong}
	var err error
	if w.etag, err = version(r.ETag); err != nil {
		return w, err
	}
	if expected := r.Metadata[stateapi.ExpectedValue]; expected != "" && w.etag != "" && w.etag != absent {
		w.expected = "=" + expected
	}
	if w.etag == "" && r.Options.Concurrency == state.FirstWrite {
		w.etag = absent
	}
	if text := r.Metadata[firstVersion]; text != "" && (w.etag == "" || w.etag == absent) {
		if first, err := strconv.ParseUint(text, 10, 53); err == nil && first > 0 {
			w.first = "+" + strconv.FormatUint(first, 10)
		}
	}
	ttl, err := utils.ParseTTL(r.Metadata)
	if err != nil {
		return w, err
	}
	if ttl == nil {
		ttl = s.client.Settings.TTLInSeconds
	}
	if ttl != nil {
		w.ttl = min(*ttl, math.MaxInt32) // EXPIRE would fail after the value is written
	}
	if s.hasJSON && (asJSON || isJSON(r.Metadata)) {
		w.what = "setjson"
		w.value, err = json.Marshal(struct {
			Data any `json:"data"`
		}{r.Value})
		return w, err
	}
	switch v := r.Value.(type) {
	case []byte:
		w.value = v
	case json.RawMessage:
		w.value = v
	default:
		w.value, err = json.Marshal(v)
	}
	return w, err
}

func remove(r *state.DeleteRequest) (write, error) {
	etag, err := version(r.ETag)
	return write{what: "delete", key: r.Key, etag: etag, strong: r.Options.Consistency == state.Strong}, err
}

// version returns the etag if it is a number, as all etags of this store are. No key has a negative one.
func version(etag *string) (string, error) {
	if etag == nil || *etag == "" {
		return "", nil
	}
	if n, err := strconv.ParseInt(*etag, 10, 64); err == nil && n < 0 {
		return absent, nil
	}
	if _, err := strconv.ParseUint(*etag, 10, 64); err != nil {
		return "", state.NewETagError(state.ETagInvalid, err)
	}
	return *etag, nil
}

func isJSON(metadata map[string]string) bool {
	return metadata["contentType"] == contenttype.JSONContentType
}

// DocumentMetadata implements driver.DocumentWriter.
func (s *Store) DocumentMetadata() map[string]string {
	if s.indexes == nil || len(*s.indexes) == 0 {
		return nil
	}
	return map[string]string{"contentType": contenttype.JSONContentType}
}

// call is a call of the script.
type call struct {
	writes      []write
	keys, args  []string
	conditional bool // there is a write with an etag
	strong      bool // there is a write with strong consistency
}

func callOf(writes ...write) call {
	c := call{writes: writes, keys: make([]string, len(writes)), args: make([]string, 0, 4*len(writes))}
	for i, w := range writes {
		c.keys[i] = w.key
		c.args = append(c.args, w.what, w.etag+w.expected+w.first, string(w.value), strconv.Itoa(w.ttl))
		c.conditional = c.conditional || w.etag != ""
		c.strong = c.strong || w.strong
	}
	return c
}

// eval returns the command with the text of the script.
func (c call) eval() []any { return c.command("eval", writeScript) }

func (c call) command(verb, script string) []any {
	command := append(make([]any, 0, 3+len(c.keys)+len(c.args)), verb, script, len(c.keys))
	for _, word := range slices.Concat(c.keys, c.args) {
		command = append(command, word)
	}
	return command
}

func (s *Store) write(ctx context.Context, writes ...write) error {
	if len(writes) == 0 {
		return nil
	}
	c := callOf(writes...)
	var failed int
	var err error
	switch {
	case c.strong && s.hasReplicas(ctx):
		only := &entry{call: c}
		s.runAll(ctx, []*entry{only}, true)
		failed, err = only.failed, only.err
	case s.pipeline != nil:
		failed, err = s.pipeline.run(ctx, c)
		if _, moved := redis.IsMovedError(err); moved { // nothing was written, and the other client names the setting
			failed, err = s.client.Once(ctx, c.eval()...).Int()
		}
	case c.conditional: // a second attempt would find the version of the first, and report a conflict
		failed, err = s.client.Once(ctx, c.eval()...).Int()
	default:
		failed, err = s.client.Do(ctx, c.eval()...).Int()
	}
	return s.outcome(c, failed, err)
}

// outcome returns the error of a call. failed is the number of the first write whose etag does not match, or 0.
func (s *Store) outcome(c call, failed int, err error) error {
	switch {
	case crossesSlots(err):
		s.sharded.Store(true) // the database may have got its shards since it was opened
		return driver.KeyErrorf("on Redis Cluster, all keys of a transaction must be in the same hash slot: " +
			"put the same word in braces into each, or set keyPrefix to one, such as {shop}")
	case err != nil:
		return fmt.Errorf("redis: write: %w", err)
	case failed == 0:
		return nil
	}
	w := c.writes[failed-1]
	if w.etag == absent {
		return state.NewETagError(state.ETagMismatch, fmt.Errorf("key %s already has a value", w.key))
	}
	return state.NewETagError(state.ETagMismatch, fmt.Errorf("key %s is not at version %s", w.key, w.etag))
}
