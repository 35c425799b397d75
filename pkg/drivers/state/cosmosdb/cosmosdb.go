// Package cosmosdb is the state store for Azure Cosmos DB. It reads, writes and queries the same documents as the
// driver of components-contrib, which has bugs that a wrapper cannot fix:
//
//   - It rounds every number that it reads to six decimals.
//   - A write with an etag succeeds if the key was deleted.
//   - A transaction without the metadata partitionKey saves where a get does not look.
//   - A transaction fails if it deletes a key without a value.
//   - A query finds the values of all apps, and its pages skip results.
//   - Values never expire in a container without a time to live, which is the default.
//   - It cannot log in with the app's SPIFFE identity.
package cosmosdb

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/dapr/components-contrib/common/authentication/azure"
	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/azure/cosmosdb"
	"github.com/dapr/kit/logger"
	"github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/azureclient"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var clientField = unexported.Declare[*azcosmos.ContainerClient]("client", unexported.Type[library.StateStore]())

type store struct {
	*library.StateStore

	container   *azcosmos.ContainerClient
	contentType string // of values that are not declared as JSON

	account      account
	keepsExpired atomic.Bool               // the container has no time to live
	defaultTTL   atomic.Pointer[int32]     // of the container, in seconds; can be nil
	readAt       atomic.Pointer[time.Time] // when the store has last tried to read the container
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	s := &store{StateStore: library.NewCosmosDBStateStore(log).(*library.StateStore)}
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// Init implements state.Store.
func (s *store) Init(ctx context.Context, md state.Metadata) error {
	c := struct{ URL, MasterKey, Database, Collection, ContentType string }{ContentType: "application/json"} // as in the driver
	if err := metadata.DecodeMetadata(md.Properties, &c); err != nil {
		return err
	}
	for _, required := range [][2]string{{"url", c.URL}, {"database", c.Database}, {"collection", c.Collection}, {"contentType", c.ContentType}} {
		if required[1] == "" {
			return fmt.Errorf("%s is required", required[0])
		}
	}
	client, err := s.connect(ctx, c.URL, c.MasterKey, md.Properties)
	if err != nil {
		return err
	}
	s.contentType = c.ContentType
	if s.container, err = client.NewContainer(c.Database, c.Collection); err != nil {
		return err
	}
	*clientField.Of(s.StateStore) = s.container
	return s.readContainer(ctx)
}

func (s *store) connect(ctx context.Context, url, masterKey string, properties map[string]string) (*azcosmos.Client, error) {
	options := new(azcosmos.ClientOptions)
	options.PerCallPolicies = []policy.Policy{allPartitions{}, &s.account}
	options.PerRetryPolicies = []policy.Policy{watcher{}}
	if masterKey != "" {
		key, err := azcosmos.NewKeyCredential(masterKey)
		if err != nil {
			return nil, err
		}
		if err := dryrun.Stop(ctx); err != nil {
			return nil, err
		}
		return azcosmos.NewClientWithKey(url, key, options)
	}
	environment, err := azure.NewEnvironmentSettings(properties)
	if err != nil {
		return nil, err
	}
	if err := dryrun.Stop(ctx); err != nil {
		return nil, err
	}
	token, err := environment.GetTokenCredential()
	if err != nil {
		return nil, err
	}
	return azcosmos.NewClient(url, azureclient.Bind(ctx, token), options)
}

// everyPartition is the partition key of a query that searches all partitions. Those of documents are strings.
func everyPartition() azcosmos.PartitionKey { return azcosmos.NewPartitionKeyBool(true) }

// allPartitions makes a query for everyPartition search them all. The client has no option for that.
type allPartitions struct{}

// Do implements policy.Policy.
func (allPartitions) Do(r *policy.Request) (*http.Response, error) {
	if header := r.Raw().Header; header.Get("X-Ms-Documentdb-Partitionkey") == "[true]" {
		header.Del("X-Ms-Documentdb-Partitionkey")
		header.Set("X-Ms-Documentdb-Query-Enablecrosspartition", "true")
	}
	return r.Next()
}

// CheckKey implements driver.KeyChecker.
func (*store) CheckKey(key string) error {
	if key == "." || key == ".." { // the URL would be that of the container
		return driver.KeyErrorf("a key must not be . or ..")
	}
	return driver.KeyRule{MaxBytes: 1023, UTF8: true, NoControl: true, Forbidden: `/\`}.CheckKey(key)
}

// partitionOf returns the partition key of a request for a key.
func partitionOf(key string, md map[string]string) (string, error) {
	if named, ok := md["partitionKey"]; ok {
		key = named
	}
	if strings.ContainsFunc(key, func(c rune) bool { return c > 0xffff }) { // the client would send invalid JSON
		return "", driver.KeyErrorf("the partition key, which is the key by default, must not contain emoji or other characters above U+FFFF")
	}
	return key, nil
}

// BatchLimits implements driver.BatchLimiter. The service has batches of writes only within a partition, and each key has its own
// by default. A read is a query, whose size it limits.
func (*store) BatchLimits() driver.BatchLimits {
	return driver.BatchLimits{Writes: 1, Bytes: 128 << 10, Parallel: driver.OneByOne{}.BatchLimits().Parallel}
}

// HasDefaultTTL tells the building block that a container can have a time to live for all its values.
func (*store) HasDefaultTTL() {}

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (*store) ReportsConflicts() {}

// HasPartitions implements driver.Partitioner.
func (*store) HasPartitions() {}
