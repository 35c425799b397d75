// Package mongodb is the state store for MongoDB. It has the settings and the documents of the driver in
// components-contrib, so both can use one collection. That driver hides its connection, and has bugs that a
// wrapper cannot fix:
//
//   - It executes a string that begins with "$" as an expression.
//   - A write with an etag creates a key that was deleted, and writes and queries see expired values.
//   - A transaction succeeds although its commit has failed.
package mongodb

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/mongodb"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo"
	"go.mongodb.org/mongo-driver/mongo/options"
	"go.mongodb.org/mongo-driver/mongo/readpref"
	"go.mongodb.org/mongo-driver/mongo/writeconcern"
	"go.mongodb.org/mongo-driver/x/mongo/driver/connstring"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// timeout limits the wait for replicas and for the end of the connections.
const timeout = 5 * time.Second

// maxIdleTime is the default of maxIdleTimeMS. The client does not check whether an idle connection is still open, and
// repeats no write for a server that is not in a replica set.
const maxIdleTime = time.Minute

// defaultPoolSize is the client's default of maxPoolSize.
const defaultPoolSize = 100

type store struct {
	driver.KeyRule

	log         logger.Logger
	client      *mongo.Client
	collection  *mongo.Collection
	primary     *mongo.Collection // the same, but it never reads a secondary, which may be behind
	transaction *options.TransactionOptions
	listTimeout time.Duration
	poolSize    int // 0 means unlimited
	risks       *driverreport.RiskWatcher
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return &store{KeyRule: driver.KeyRule{UTF8: true, MaxBytes: 4 << 20}, log: log}
}

type settings struct {
	ConnectionString, Host, Server, Username, Password, Params string
	DatabaseName, CollectionName, WriteConcern, ReadConcern    string
	OperationTimeout                                           time.Duration
}

// unescaped returns a user name or a password. Dapr needs them escaped for a URL, and people also write them as they are.
func unescaped(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// uri returns the connection string.
func (c *settings) uri() (string, error) {
	if c.ConnectionString != "" {
		return c.ConnectionString, nil
	}
	if (c.Host == "") == (c.Server == "") {
		return "", errors.New("set either metadata host, server or connectionString")
	}
	scheme, login, database, params := "mongodb://", "", c.DatabaseName, ""
	if c.Username != "" && c.Password != "" {
		login = url.UserPassword(unescaped(c.Username), unescaped(c.Password)).String() + "@"
	}
	if c.Server != "" {
		scheme = "mongodb+srv://"
		if login == "" {
			database = ""
		}
	}
	if c.Params != "" {
		params = "?" + strings.TrimPrefix(c.Params, "?")
	}
	return scheme + login + strings.ReplaceAll(c.Host+c.Server, " ", "") + "/" + database + params, nil
}

// client returns the options of the client, and the connection string's own. The former do not show which it has left out.
func (c *settings) client(ctx context.Context) (*options.ClientOptions, *connstring.ConnString, error) {
	uri, err := c.uri()
	if err != nil {
		return nil, nil, err
	}
	if dryrun.Active(ctx) && strings.HasPrefix(uri, connstring.SchemeMongoDBSRV) { // the parser would query DNS
		return nil, nil, dryrun.ErrStopped
	}
	given, err := connstring.ParseAndValidate(uri)
	if _, quotesLogin := errors.AsType[url.EscapeError](err); quotesLogin {
		return nil, nil, errors.New("the connection string has a % that begins no escape: write it as %25")
	}
	if err != nil {
		return nil, nil, err
	}
	client := options.Client().SetAppName("dapr").SetDialer(deadpeer.Dialer(0)).SetMaxConnIdleTime(maxIdleTime).SetMaxPoolSize(defaultPoolSize)
	if given.ConnectTimeoutSet { // the client applies it through the context
		client.SetDialer(deadpeer.PatientDialer{})
	}
	// The client gives up a member that hangs 10 seconds after a heartbeat was due.
	client = client.SetHeartbeatInterval(deadpeer.PingAfter).ApplyURI(uri)
	return client, given, client.Validate()
}

// Init connects to the server and creates the index with which it removes expired documents.
func (s *store) Init(ctx context.Context, md state.Metadata) error {
	c := settings{DatabaseName: "daprStore", CollectionName: "daprCollection", OperationTimeout: timeout}
	if err := kitmetadata.DecodeMetadata(md.Properties, &c); err != nil {
		return err
	}
	if c.DatabaseName == "" || c.CollectionName == "" {
		return errors.New("metadata databaseName or collectionName is empty: write a name, or remove the setting")
	}
	client, given, err := c.client(ctx)
	if err != nil {
		return err
	}
	concerns, err := c.concerns(given)
	if err != nil {
		return err
	}
	if given.WNumberSet && given.WNumber == 0 && c.WriteConcern == "" {
		s.log.Warn("w=0 in the connection string has no effect, because the store needs the result of each write to check ETags: remove it")
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	s.poolSize = int(*client.MaxPoolSize)
	s.transaction = transactionOptions(given)
	if s.client, err = mongo.Connect(ctx, client); err != nil {
		return err
	}
	s.collection, s.listTimeout = s.client.Database(c.DatabaseName).Collection(c.CollectionName, concerns), c.OperationTimeout
	if s.primary, err = s.collection.Clone(options.Collection().SetReadPreference(readpref.Primary())); err != nil {
		return err
	}
	if err := s.createExpiryIndex(ctx); err != nil {
		return fmt.Errorf("create the index for expiry: %w", err)
	}
	s.risks = driverreport.WatchRisks(ctx, s.checkExpiry)
	return nil
}

// createExpiryIndex does not wait for a majority, so that the store opens for reads while a secondary is down. If a
// failover rolls the index back, the next start creates it again.
func (s *store) createExpiryIndex(ctx context.Context) error {
	collection, err := s.collection.Clone(options.Collection().SetWriteConcern(writeconcern.W1()))
	if err != nil {
		return err
	}
	index := mongo.IndexModel{Keys: bson.M{"_ttl": 1}, Options: options.Index().SetExpireAfterSeconds(0)}
	_, err = collection.Indexes().CreateOne(ctx, index)
	return err
}

// Features implements state.Store.
func (*store) Features() []state.Feature {
	return []state.Feature{state.FeatureETag, state.FeatureTransactional, state.FeatureQueryAPI, state.FeatureTTL, state.FeatureKeysLike}
}

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() metadata.MetadataMap {
	return new(library.MongoDB).GetComponentMetadata()
}

// MaxInFlight tells the sidecar how many calls to admit.
func (s *store) MaxInFlight() int { return s.poolSize }

// Close closes the connections.
func (s *store) Close() error {
	s.risks.Stop()
	if s.client == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.client.Disconnect(ctx)
}

// checkExpiry is a driverreport.RiskCheck.
func (s *store) checkExpiry(ctx context.Context) ([]driverreport.Risk, error) {
	const setting = "ttlMonitorEnabled"
	response, err := s.client.Database("admin").RunCommand(ctx, bson.D{{Key: "getParameter", Value: 1}, {Key: setting, Value: 1}}).Raw()
	if err != nil {
		return nil, err
	}
	if enabled, known := response.Lookup(setting).BooleanOK(); enabled || !known {
		return nil, nil
	}
	const advice = "MongoDB has ttlMonitorEnabled false, so expired values stay in the collection, although reads skip them. Set it to true"
	return []driverreport.Risk{{Setting: setting, Advice: advice}}, nil
}
