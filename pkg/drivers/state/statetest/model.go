package statetest

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// Model is a database in memory that several sidecars can share. It has ETags, transactions and lists of keys, but no
// time to live. The zero value is empty. It is safe for concurrent use.
type Model struct {
	// Watcher may be nil.
	Watcher Watcher

	mu      sync.Mutex
	rows    map[string]row
	version int64 // of the last write; a restore keeps it, so that no ETag comes back
}

// Watcher follows the rows of a Model. That calls it with its lock, so it must neither block nor call the Model.
type Watcher interface {
	// Committed gets the changes of each transaction, with nil for a deleted key.
	Committed(changes map[string][]byte)
	// Backup and its result are called at the same moments as those of the Model.
	Backup() (restore func())
}

type row struct {
	value []byte
	etag  string
	// entry is the row's entry in the instance index, if the row is the metadata of an instance.
	entry *instanceindex.Entry
	// mark is the version of the entry's mark, or 0.
	mark int64
}

// Link is the way from a sidecar to a Model. It runs one operation of the database, or fails or delays it.
type Link func(ctx context.Context, writes bool, operation func() error) error

// NewDriver returns a driver for a Model, with or without the index of workflow instances. Its Init calls connect with
// the settings of the component. The setting maxInFlight declares how many calls the Link can carry at once.
func NewDriver(indexed bool, connect func(settings map[string]string) (*Model, Link)) contrib.Store {
	d := &modelDriver{connect: connect}
	d.BulkStore = contrib.NewDefaultBulkStore(d)
	if indexed {
		return indexedDriver{d}
	}
	return d
}

// Backup returns a function that gives the database its present rows back.
func (m *Model) Backup() (restore func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	rows, restoreWatcher := maps.Clone(m.rows), func() {}
	if m.Watcher != nil {
		restoreWatcher = m.Watcher.Backup()
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.rows = maps.Clone(rows)
		restoreWatcher()
	}
}

// commit needs mu.
func (m *Model) commit(operations []contrib.TransactionalStateOperation) error {
	changes := make(map[string][]byte, len(operations))
	for _, o := range operations {
		var err error
		switch o := o.(type) {
		case contrib.SetRequest:
			if err = m.check(o.Key, o.ETag, o.Options, o.Options.Concurrency == contrib.FirstWrite); err == nil {
				changes[o.Key], err = encode(o.Value)
			}
		case contrib.DeleteRequest:
			err = m.check(o.Key, o.ETag, o.Options, false)
			changes[o.Key] = nil
		}
		if err != nil {
			return err
		}
	}
	if m.rows == nil {
		m.rows = map[string]row{}
	}
	m.version++
	for _, o := range operations {
		key := o.GetKey()
		if changes[key] == nil {
			delete(m.rows, key)
			continue
		}
		r := m.rows[key]
		r.value, r.etag = changes[key], strconv.FormatInt(m.version, 10)
		if update := instanceindex.UpdateOf(key, o.GetMetadata()); update != nil {
			r.entry, r.mark = &update.Entry, 0
		}
		m.rows[key] = r
	}
	if m.Watcher != nil {
		m.Watcher.Committed(changes)
	}
	return nil
}

// check returns an error unless the condition of a write holds. It needs mu.
func (m *Model) check(key string, etag *string, options any, creates bool) error {
	if err := contrib.CheckRequestOptions(options); err != nil {
		return err
	}
	r, exists := m.rows[key]
	hasETag := etag != nil && *etag != ""
	if hasETag && *etag != r.etag || !hasETag && creates && exists {
		return contrib.NewETagError(contrib.ETagMismatch, nil)
	}
	return nil
}

func encode(value any) ([]byte, error) {
	switch v := value.(type) {
	case []byte:
		return append([]byte{}, v...), nil
	case json.RawMessage:
		return append([]byte{}, v...), nil
	}
	return json.Marshal(value)
}

type modelDriver struct {
	contrib.BulkStore
	connect     func(settings map[string]string) (*Model, Link)
	model       *Model
	link        Link
	maxInFlight int
}

// do runs an operation with the model's lock.
func (d *modelDriver) do(ctx context.Context, writes bool, operation func(m *Model) error) error {
	return d.link(ctx, writes, func() error {
		d.model.mu.Lock()
		defer d.model.mu.Unlock()
		return operation(d.model)
	})
}

func (d *modelDriver) Init(_ context.Context, m contrib.Metadata) error {
	d.model, d.link = d.connect(m.Properties)
	d.maxInFlight, _ = strconv.Atoi(m.Properties["maxInFlight"]) // Without the setting, the number is unknown.
	return nil
}

// MaxInFlight tells the component's queue how many calls the Link can carry at once.
func (d *modelDriver) MaxInFlight() int { return d.maxInFlight }

func (*modelDriver) Close() error { return nil }

func (*modelDriver) Features() []contrib.Feature {
	return []contrib.Feature{contrib.FeatureETag, contrib.FeatureTransactional, contrib.FeatureKeysLike}
}

// UniqueETags implements driver.UniqueETagger.
func (*modelDriver) UniqueETags() map[string]string { return nil }

func (d *modelDriver) Get(ctx context.Context, r *contrib.GetRequest) (*contrib.GetResponse, error) {
	found, err := d.BulkGet(ctx, []contrib.GetRequest{*r}, contrib.BulkGetOpts{})
	if err != nil {
		return nil, err
	}
	return &contrib.GetResponse{Data: found[0].Data, ETag: found[0].ETag}, nil
}

func (d *modelDriver) BulkGet(ctx context.Context, requests []contrib.GetRequest, _ contrib.BulkGetOpts) ([]contrib.BulkGetResponse, error) {
	found := make([]contrib.BulkGetResponse, len(requests))
	return found, d.do(ctx, false, func(m *Model) error {
		for i, request := range requests {
			found[i].Key = request.Key
			if r, exists := m.rows[request.Key]; exists {
				found[i].Data, found[i].ETag = slices.Clone(r.value), &r.etag
			}
		}
		return nil
	})
}

func (d *modelDriver) Set(ctx context.Context, r *contrib.SetRequest) error {
	return d.Multi(ctx, &contrib.TransactionalStateRequest{Operations: []contrib.TransactionalStateOperation{*r}})
}

func (d *modelDriver) Delete(ctx context.Context, r *contrib.DeleteRequest) error {
	return d.Multi(ctx, &contrib.TransactionalStateRequest{Operations: []contrib.TransactionalStateOperation{*r}})
}

func (d *modelDriver) Multi(ctx context.Context, r *contrib.TransactionalStateRequest) error {
	return d.do(ctx, true, func(m *Model) error { return m.commit(r.Operations) })
}

// MultiFenced implements driver.FencedWriter, because the real drivers with an index know the ETags of their writes too.
func (d indexedDriver) MultiFenced(ctx context.Context, operations []contrib.TransactionalStateOperation) (string, error) {
	var etag string
	err := d.do(ctx, true, func(m *Model) error {
		err := m.commit(operations)
		etag = m.rows[operations[0].GetKey()].etag
		return err
	})
	if err != nil {
		return "", err
	}
	return etag, nil
}

// KeysLike implements contrib.KeysLiker. The token is the last key of the previous page.
func (d *modelDriver) KeysLike(ctx context.Context, r *contrib.KeysLikeRequest) (*contrib.KeysLikeResponse, error) {
	pattern, page := like(r.Pattern), new(contrib.KeysLikeResponse)
	err := d.do(ctx, false, func(m *Model) error {
		for key := range m.rows {
			if (r.ContinuationToken == nil || key > *r.ContinuationToken) && pattern.MatchString(key) {
				page.Keys = append(page.Keys, key)
			}
		}
		return nil
	})
	slices.Sort(page.Keys)
	if r.PageSize != nil && *r.PageSize > 0 && len(page.Keys) > int(*r.PageSize) {
		page.Keys = page.Keys[:*r.PageSize]
		page.ContinuationToken = new(page.Keys[len(page.Keys)-1])
	}
	return page, err
}

// like converts a pattern of SQL's LIKE.
func like(pattern string) *regexp.Regexp {
	var expression strings.Builder
	escaped := false
	for _, c := range pattern {
		switch {
		case !escaped && c == '\\':
			escaped = true
			continue
		case !escaped && c == '%':
			expression.WriteString(".*")
		case !escaped && c == '_':
			expression.WriteString(".")
		default:
			expression.WriteString(regexp.QuoteMeta(string(c)))
		}
		escaped = false
	}
	return regexp.MustCompile("(?s)^" + expression.String() + "$")
}
