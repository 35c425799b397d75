// Package jetstream is the driver of state.jetstream, for a key-value bucket of NATS. It stores keys and values as the
// driver of the component library does.
//
// That driver fails for a missing key and for most punctuation in keys, never connects again after two minutes
// without the server, and sends writes that it has reported as failed once the server is back.
package jetstream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/natsconn"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

type settings struct {
	Name    string `mapstructure:"name"`
	NatsURL string `mapstructure:"natsURL"`
	JWT     string `mapstructure:"jwt"`
	SeedKey string `mapstructure:"seedKey"`
	Bucket  string `mapstructure:"bucket"`
}

type store struct {
	// BulkStore sends the entries at the same time, which makes them a pipeline on the one connection.
	state.BulkStore

	settings settings
	conn     *nats.Conn
	bucket   jetstream.KeyValue
	pager    driver.KeyPager
	risks    *driverreport.RiskWatcher
	// requests has the *context.CancelCauseFunc of each running request as a key.
	requests sync.Map
}

// New returns a store. Call Init before other methods.
func New(logger.Logger) state.Store {
	s := new(store)
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// Init connects to the server, which must have the bucket.
func (s *store) Init(ctx context.Context, md state.Metadata) error {
	if err := kitmetadata.DecodeMetadata(md.Properties, &s.settings); err != nil {
		return err
	}
	switch {
	case s.settings.NatsURL == "":
		return errors.New("natsURL is missing: write nats://host:4222")
	case s.settings.Bucket == "":
		return errors.New("bucket is missing: name a key-value bucket of the server")
	case (s.settings.JWT == "") != (s.settings.SeedKey == ""):
		return errors.New("set both jwt and seedKey, or neither")
	}
	if err := s.connect(ctx); err != nil {
		return err
	}
	js, err := jetstream.New(s.conn)
	if err != nil {
		return err
	}
	err = s.request(ctx, func(ctx context.Context) (err error) {
		s.bucket, err = js.KeyValue(ctx, s.settings.Bucket)
		return err
	})
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		return fmt.Errorf("the server has no bucket %s: create it with `nats kv add %[1]s`", s.settings.Bucket)
	}
	if err == nil {
		s.risks = driverreport.WatchRisks(ctx, s.storageCheck(js))
	}
	return err
}

func (s *store) connect(ctx context.Context) (err error) {
	options := []nats.Option{
		nats.Name(cmp.Or(s.settings.Name, "dapr.io - statestore.jetstream")),
		nats.ReconnectBufSize(-1), // a write that has failed must not overwrite a later one
	}
	if s.settings.JWT != "" {
		options = append(options, nats.UserJWTAndSeed(s.settings.JWT, s.settings.SeedKey))
	}
	s.conn, err = natsconn.Connect(ctx, s.settings.NatsURL, s.cancelRequests, options...)
	return err
}

func (s *store) cancelRequests() {
	for cancel := range s.requests.Range {
		(*cancel.(*context.CancelCauseFunc))(errDisconnected)
	}
}

var errDisconnected = errors.New("the connection to the NATS server is lost")

// request calls f with a context that ends when the connection breaks, because no response will arrive then.
func (s *store) request(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.requests.Store(&cancel, nil)
	defer s.requests.Delete(&cancel)
	err := f(ctx)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, nats.ErrReconnectBufExceeded), errors.Is(context.Cause(ctx), errDisconnected):
		return errDisconnected
	case errors.Is(err, nats.ErrMaxPayload):
		return fmt.Errorf("the value exceeds the server's max_payload of %d bytes: %w", s.conn.MaxPayload(), err)
	}
	return err
}

// Features implements state.Store.
func (*store) Features() []state.Feature { return nil }

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	response := new(state.GetResponse)
	err := s.request(ctx, func(ctx context.Context) error {
		entry, err := s.bucket.Get(ctx, storedKey(r.Key))
		if err == nil {
			response.Data = entry.Value()
		}
		return err
	})
	if err != nil && !errors.Is(err, jetstream.ErrKeyNotFound) {
		return nil, err
	}
	return response, nil
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	value, err := utils.Marshal(r.Value, json.Marshal)
	if err != nil {
		return err
	}
	return s.request(ctx, func(ctx context.Context) error {
		_, err := s.bucket.Put(ctx, storedKey(r.Key), value)
		return err
	})
}

// Delete implements state.Store.
func (s *store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.request(ctx, func(ctx context.Context) error { return s.bucket.Delete(ctx, storedKey(r.Key)) })
}

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.StateStoreType) // fails only for other types than structs
	return names
}

// Close implements state.Store.
func (s *store) Close() error {
	s.risks.Stop()
	if s.conn != nil {
		s.conn.Close()
	}
	return nil
}

// CheckWrite implements driver.WriteChecker.
func (s *store) CheckWrite(_ context.Context, r *state.SetRequest) error {
	value, err := utils.Marshal(r.Value, json.Marshal)
	if limit := s.conn.MaxPayload(); int64(len(value)) > limit {
		return driver.KeyErrorf("a value must fit into the server's max_payload of %d bytes, and this one has %d", limit, len(value))
	}
	return err
}

// storageCheck looks the stream up anew, because the bucket's Status changes data that concurrent reads use.
func (s *store) storageCheck(js jetstream.JetStream) driverreport.RiskCheck {
	return func(ctx context.Context) ([]driverreport.Risk, error) {
		stream, err := js.Stream(ctx, "KV_"+s.settings.Bucket)
		if err != nil {
			return nil, err
		}
		if config := stream.CachedInfo().Config; config.Storage != jetstream.MemoryStorage || config.Replicas > 1 {
			return nil, nil
		}
		const advice = "The bucket is in the memory of one NATS server, so a restart loses all values. Use a bucket with the storage file"
		return []driverreport.Risk{{Setting: "storage", Advice: advice}}, nil
	}
}
