// Package etcd is the state store for etcd. The driver of components-contrib reports success
// if an etag no longer matches when it writes, so updates are lost. Its list of keys leaves out some keys.
//
// The keys and values in the server are the same as the driver's: version v1 stores a value as it is, and
// version v2 stores a message that also has the time to live.
package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	stored "github.com/dapr/components-contrib/common/proto/state/etcd/v2"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// Store is an etcd state store.
type Store struct {
	state.BulkStore // sends the entries one by one, for a server that refuses a batch

	plain    bool // values are stored as in version v1
	client   *clientv3.Client
	settings settings
}

type settings struct {
	Endpoints     string
	KeyPrefixPath string
	TLSEnable     bool   `mapstructure:"tlsEnable"`
	CA            string `mapstructure:"ca"`
	Cert, Key     string
	// MaxTxnOps must not be more than the flag --max-txn-ops of the server.
	MaxTxnOps int
}

// NewV1 returns a store for components of version v1. Call Init before other methods.
func NewV1(logger.Logger) state.Store { return newStore(true) }

// NewV2 returns a store for components of version v2. Call Init before other methods.
func NewV2(logger.Logger) state.Store { return newStore(false) }

func newStore(plain bool) *Store {
	s := &Store{plain: plain}
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// Init connects to the server.
func (s *Store) Init(ctx context.Context, md state.Metadata) error {
	s.settings = settings{MaxTxnOps: 128} // the default of the server
	if err := kitmetadata.DecodeMetadata(md.Properties, &s.settings); err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	if s.settings.Endpoints == "" {
		return errors.New("etcd: metadata endpoints is missing: write the addresses of the servers, such as localhost:2379")
	}
	config := clientv3.Config{Logger: zap.NewNop()} // errors are returned too
	for endpoint := range strings.SplitSeq(s.settings.Endpoints, ",") {
		config.Endpoints = append(config.Endpoints, strings.TrimSpace(endpoint))
	}
	config.DialOptions = dialOptions(config.Endpoints)
	var err error
	if config.TLS, err = s.settings.tls(); err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if s.client, err = clientv3.New(config); err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	// Calls of the client repeat until the context ends, and do not say why they cannot connect.
	plain := etcdserverpb.NewKVClient(s.client.ActiveConnection())
	if _, err = plain.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte(s.dir())}); err != nil {
		return fmt.Errorf("etcd: %s", status.Convert(err).Message())
	}
	return nil
}

func (s *settings) tls() (*tls.Config, error) {
	if !s.TLSEnable {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM([]byte(s.CA)) {
		return nil, errors.New("tlsEnable is true, but metadata ca has no certificate in PEM")
	}
	if s.Cert == "" && s.Key == "" {
		return config, nil
	}
	pair, err := tls.X509KeyPair([]byte(s.Cert), []byte(s.Key))
	if err != nil {
		return nil, fmt.Errorf("metadata cert and key: %w", err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}

// Features implements state.Store.
func (*Store) Features() []state.Feature {
	return []state.Feature{state.FeatureETag, state.FeatureTransactional, state.FeatureTTL, state.FeatureKeysLike}
}

// GetComponentMetadata returns the settings for the catalog.
func (*Store) GetComponentMetadata() (info metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &info, metadata.StateStoreType)
	return info
}

// MultiMaxSize implements state.TransactionalStoreMultiMaxSize.
func (s *Store) MultiMaxSize() int { return s.settings.MaxTxnOps }

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (*Store) ReportsConflicts() {}

// Close closes the connection.
func (s *Store) Close() error {
	if s.client == nil {
		return nil
	}
	return s.client.Close()
}

// dir is before every key.
func (s *Store) dir() string { return s.settings.KeyPrefixPath + "/" }

// Get implements state.Store.
func (s *Store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	found, err := s.client.Get(ctx, s.dir()+r.Key)
	if err != nil {
		return nil, explain(err, len(r.Key))
	}
	return s.decode(ctx, r, found.Kvs)
}

// decode returns the value in the response to a read of one key.
func (s *Store) decode(ctx context.Context, r *state.GetRequest, found []*mvccpb.KeyValue) (*state.GetResponse, error) {
	if len(found) == 0 {
		return &state.GetResponse{}, nil
	}
	kv := found[0]
	etag := strconv.FormatInt(kv.ModRevision, 10)
	if s.plain {
		response := &state.GetResponse{Data: kv.Value, ETag: &etag}
		if kv.Lease != 0 && r.Metadata[stateapi.AskExpiryKey] != "" {
			lease, err := s.client.TimeToLive(ctx, clientv3.LeaseID(kv.Lease))
			if err != nil {
				return nil, fmt.Errorf("etcd: read the time to live: %w", err)
			}
			response.Metadata = stateapi.ExpiryIn(time.Duration(lease.TTL) * time.Second)
		}
		return response, nil
	}
	var value stored.Value
	if err := proto.Unmarshal(kv.Value, &value); err != nil {
		return nil, fmt.Errorf("etcd: key %s has no value of version v2: was it written by a component of version v1? %w", r.Key, err)
	}
	response := &state.GetResponse{Data: value.GetData(), ETag: &etag}
	if ttl := value.GetTtl().AsDuration(); ttl > 0 { // the library's driver writes 0 for none
		expires := value.GetTs().AsTime().Add(ttl)
		if !time.Now().Before(expires) {
			s.removeExpired(ctx, kv)
			return &state.GetResponse{}, nil
		}
		response.Metadata = map[string]string{state.GetRespMetaKeyTTLExpireTime: expires.Format(time.RFC3339)}
	}
	return response, nil
}

// removeExpired deletes a value that has outlived its time to live, so that a first-write finds the key free. Values do
// that because etcd renews all leases when it restarts or elects a leader.
func (s *Store) removeExpired(ctx context.Context, kv *mvccpb.KeyValue) {
	key := string(kv.Key)
	unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", kv.ModRevision)
	_, _ = s.client.Txn(ctx).If(unchanged).Then(clientv3.OpDelete(key)).Commit() // otherwise the lease deletes it later
}

// Set implements state.Store.
func (s *Store) Set(ctx context.Context, r *state.SetRequest) error {
	return s.write(ctx, *r)
}

// Delete implements state.Store.
func (s *Store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.write(ctx, *r)
}

// Multi implements state.TransactionalStore.
func (s *Store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	return s.write(ctx, r.Operations...)
}

// write executes all operations if all their conditions are true. Otherwise it executes none.
func (s *Store) write(ctx context.Context, operations ...state.TransactionalStateOperation) error {
	var conditions []clientv3.Cmp
	size := 0                                               // of the keys and values
	writes := make(map[string]clientv3.Op, len(operations)) // the last one of each key: the server refuses a second one
	leases := make(map[int64]clientv3.LeaseID)              // by time to live in seconds
	for _, o := range operations {
		own, write, err := s.plan(ctx, o, leases)
		if err != nil {
			return err
		}
		conditions = append(conditions, own...)
		size += len(write.KeyBytes()) + len(write.ValueBytes())
		writes[o.GetKey()] = write
	}

	result, err := s.client.Txn(ctx).If(conditions...).Then(slices.Collect(maps.Values(writes))...).Commit()
	if err != nil {
		// The server may have written the values all the same. So the leases must stay.
		return explain(err, size)
	}
	if result.Succeeded {
		return nil
	}
	for _, lease := range leases {
		_, _ = s.client.Revoke(ctx, lease) // otherwise it ends by itself
	}
	return conflict()
}

func conflict() error {
	return state.NewETagError(state.ETagMismatch, errors.New("a key has another revision, or has a value already"))
}

// plan returns the write for an operation, and its conditions.
func (s *Store) plan(
	ctx context.Context, o state.TransactionalStateOperation, leases map[int64]clientv3.LeaseID,
) (conditions []clientv3.Cmp, write clientv3.Op, _ error) {
	key := s.dir() + o.GetKey()
	var etag *string
	switch o := o.(type) {
	case state.SetRequest:
		etag = o.ETag
		if !o.HasETag() && o.Options.Concurrency == state.FirstWrite {
			conditions = append(conditions, clientv3.Compare(clientv3.CreateRevision(key), "=", 0))
		}
		value, lease, err := s.encode(ctx, &o, leases)
		if err != nil {
			return nil, write, err
		}
		write = clientv3.OpPut(key, value, clientv3.WithLease(lease))
	case state.DeleteRequest:
		etag = o.ETag
		write = clientv3.OpDelete(key)
	default:
		return nil, write, fmt.Errorf("etcd: unsupported operation %s", o.Operation())
	}
	if etag != nil && *etag != "" {
		revision, err := strconv.ParseInt(*etag, 10, 64)
		if err != nil || revision < 1 { // a missing key has the revision 0
			return nil, write, state.NewETagError(state.ETagInvalid, fmt.Errorf("etag %q is not the revision of a key", *etag))
		}
		conditions = append(conditions, clientv3.Compare(clientv3.ModRevision(key), "=", revision))
	}
	return conditions, write, nil
}

// large is the size of keys and values from which a request may exceed the limit of a server, in bytes.
const large = 512 << 10

// explain returns the rule for requests if one is too large. Its keys and values have that many bytes.
// Only the server knows its limit. A request has a key up to twice.
func explain(err error, size int) error {
	if errors.Is(err, rpctypes.ErrRequestTooLarge) || size > large && status.Code(err) == codes.ResourceExhausted {
		return driver.KeyErrorf("the keys and values of a request must fit into the server's --max-request-bytes, which is 1.5 MiB by default")
	}
	return fmt.Errorf("etcd: %w", err)
}

// encode returns the value as it is stored, and the lease that deletes it, or 0.
func (s *Store) encode(ctx context.Context, r *state.SetRequest, leases map[int64]clientv3.LeaseID) (string, clientv3.LeaseID, error) {
	data, isJSON := r.Value.(json.RawMessage)
	if !isJSON {
		var err error
		if data, err = utils.JSONStringify(r.Value); err != nil {
			return "", 0, err
		}
	}
	value := &stored.Value{Data: data, Ts: timestamppb.Now()}
	var lease clientv3.LeaseID
	ttl, err := utils.ParseTTL64(r.Metadata)
	if err != nil {
		return "", 0, err
	}
	if ttl != nil && *ttl > 0 {
		value.Ttl = &durationpb.Duration{Seconds: *ttl}
		if lease = leases[*ttl]; lease == 0 {
			granted, err := s.client.Grant(ctx, *ttl)
			if err != nil {
				return "", 0, fmt.Errorf("etcd: set the time to live: %w", err)
			}
			lease = granted.ID
			leases[*ttl] = lease
		}
	}
	if s.plain {
		return string(data), lease, nil
	}
	encoded, err := proto.Marshal(value)
	return string(encoded), lease, err
}

// ListsByPrefix tells the building block which patterns KeysLike knows.
func (*Store) ListsByPrefix() {}

// KeysLike implements state.KeysLiker for patterns that end with "%".
func (s *Store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	prefix := s.dir() + strings.NewReplacer(`\\`, `\`, `\%`, `%`, `\_`, `_`).Replace(strings.TrimSuffix(r.Pattern, "%"))
	start := prefix
	if r.ContinuationToken != nil {
		last, err := base64.RawURLEncoding.DecodeString(*r.ContinuationToken)
		if err != nil {
			return nil, fmt.Errorf("etcd: the token is not that of a page: %w", err)
		}
		start = max(prefix, s.dir()+string(last)+"\x00")
	}
	page, err := s.client.Get(ctx, start, clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithKeysOnly(), clientv3.WithLimit(int64(*r.PageSize)))
	if err != nil {
		return nil, fmt.Errorf("etcd: %w", err)
	}
	response := &state.KeysLikeResponse{Keys: make([]string, len(page.Kvs))}
	for i, kv := range page.Kvs {
		response.Keys[i] = strings.TrimPrefix(string(kv.Key), s.dir())
	}
	if page.More {
		token := base64.RawURLEncoding.EncodeToString([]byte(response.Keys[len(response.Keys)-1]))
		response.ContinuationToken = &token
	}
	return response, nil
}

// UniqueETags tells the building block that no ETag comes back: each is a revision of the whole database.
func (*Store) UniqueETags() map[string]string { return nil }

// CheckWrite implements driver.WriteChecker. The server does not reveal its limit, so it gets a
// large row with a condition that is false.
func (s *Store) CheckWrite(ctx context.Context, r *state.SetRequest) error {
	value, _, err := s.encode(ctx, &state.SetRequest{Value: r.Value}, nil)
	key := s.dir() + r.Key
	size := len(key) + len(value)
	if err != nil || size <= large {
		return err
	}
	never := clientv3.Compare(clientv3.Version(key), "<", 0)
	if _, err := s.client.Txn(ctx).If(never).Then(clientv3.OpPut(key, value)).Commit(); err != nil {
		return explain(err, size)
	}
	return nil
}
