// Package dynamodb is the state store for Amazon DynamoDB. The driver of components-contrib reads the items. This
// package writes them in the same form, because the conditions of that driver have bugs:
//
//   - A transaction ignores the etag of a delete, and the conditions of all but the last operation on a key.
//   - An expired item counts until the service removes it, which can take days.
//   - A write whose response was lost is repeated, and then reported as a conflict.
package dynamodb

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/dapr/components-contrib/common/aws"
	"github.com/dapr/components-contrib/common/aws/auth"
	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/aws/dynamodb"
	"github.com/dapr/kit/logger"
	"github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

// maxItem is the limit of the service for a key with its value, in bytes.
const maxItem = 400 << 10

type store struct {
	*library.StateStore
	driver.KeyRule

	log     logger.Logger
	client  *dynamodb.Client // the driver does not export its own
	table   string
	keyName string
	ttlName string // empty if values do not expire
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return &store{StateStore: library.NewDynamoDBStateStore(log).(*library.StateStore), KeyRule: driver.KeyRule{MaxBytes: 2048, UTF8: true}, log: log}
}

// Init implements state.Store.
func (s *store) Init(ctx context.Context, md state.Metadata) error {
	if err := s.StateStore.Init(ctx, md); err != nil {
		return err
	}
	var c struct { // the settings of the driver
		AccessKey, SecretKey, SessionToken, Endpoint, Table, TTLAttributeName string

		Region string `mapstructure:"region" mapstructurealiases:"awsRegion"`
	}
	if err := metadata.DecodeMetadata(md.Properties, &c); err != nil {
		return err
	}
	config, err := aws.NewConfig(ctx, auth.Options{
		Logger: s.log, Properties: md.Properties, Region: c.Region, Endpoint: c.Endpoint,
		AccessKey: c.AccessKey, SecretKey: c.SecretKey, SessionToken: c.SessionToken,
	})
	if err != nil {
		return err
	}
	s.client, s.table, s.keyName, s.ttlName = dynamodb.NewFromConfig(config, noticeSilence), c.Table, "key", c.TTLAttributeName
	if name, ok := md.Properties["partitionKey"]; ok {
		s.keyName = name
	}
	return nil
}

// noticeSilence changes only the dialer, so that the client keeps settings such as AWS_CA_BUNDLE.
func noticeSilence(o *dynamodb.Options) {
	if client, ok := o.HTTPClient.(*awshttp.BuildableClient); ok {
		o.HTTPClient = client.WithDialerOptions(func(d *net.Dialer) { *d = *deadpeer.Dialer(d.Timeout) })
	}
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	return s.StateStore.Get(watchhttp.Context(ctx), r)
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	item, err := s.item(r)
	if err != nil {
		return err
	}
	c := s.condition(*r)
	var attempts driver.UnconfirmedWrite
	_, err = s.client.PutItem(ctx, &dynamodb.PutItemInput{
		TableName: &s.table, Item: item, ConditionExpression: c.text, ExpressionAttributeNames: c.names, ExpressionAttributeValues: c.values,
		ReturnValuesOnConditionCheckFailure: types.ReturnValuesOnConditionCheckFailureAllOld,
	}, watch(&attempts))
	if failed, ok := errors.AsType[*types.ConditionalCheckFailedException](err); ok && textOf(failed.Item["etag"]) == textOf(item["etag"]) {
		return nil // an attempt whose response was lost has written the item
	}
	return attempts.Result(conflict(err))
}

// Delete implements state.Store.
func (s *store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	c := s.condition(*r)
	var attempts driver.UnconfirmedWrite
	_, err := s.client.DeleteItem(ctx, &dynamodb.DeleteItemInput{
		TableName: &s.table, Key: s.key(r.Key), ConditionExpression: c.text, ExpressionAttributeNames: c.names, ExpressionAttributeValues: c.values,
	}, watch(&attempts))
	return attempts.Result(conflict(err))
}

// Multi implements state.TransactionalStore. The service takes one operation for a key. It gets the last one,
// with the conditions of all.
func (s *store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	byKey := make(map[string][]state.TransactionalStateOperation)
	for _, o := range r.Operations {
		byKey[o.GetKey()] = append(byKey[o.GetKey()], o)
	}
	writes := make([]types.TransactWriteItem, 0, len(byKey))
	for key, operations := range byKey {
		c := s.condition(operations...)
		set, isSet := operations[len(operations)-1].(state.SetRequest)
		if !isSet {
			writes = append(writes, types.TransactWriteItem{Delete: &types.Delete{
				TableName: &s.table, Key: s.key(key), ConditionExpression: c.text, ExpressionAttributeNames: c.names, ExpressionAttributeValues: c.values,
			}})
			continue
		}
		item, err := s.item(&set)
		if err != nil {
			return err
		}
		writes = append(writes, types.TransactWriteItem{Put: &types.Put{
			TableName: &s.table, Item: item, ConditionExpression: c.text, ExpressionAttributeNames: c.names, ExpressionAttributeValues: c.values,
		}})
	}
	// The client gives all attempts one token, so the service executes them only once.
	_, err := s.client.TransactWriteItems(ctx, &dynamodb.TransactWriteItemsInput{TransactItems: writes}, retryIf(orBusy))
	return conflict(err)
}

type attributes = map[string]types.AttributeValue

func text(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }

// inSeconds returns the time that many seconds from now, as the service wants it for expiry.
func inSeconds(seconds int64) types.AttributeValue {
	return &types.AttributeValueMemberN{Value: strconv.FormatInt(time.Now().Unix()+seconds, 10)}
}

func (s *store) key(key string) attributes { return attributes{s.keyName: text(key)} }

func (s *store) item(r *state.SetRequest) (attributes, error) {
	item := s.key(r.Key)
	item["etag"] = text(rand.Text())
	data, _ := r.Value.([]byte)
	raw, isJSON := r.Value.(json.RawMessage)
	if isJSON {
		data = raw
	}
	if size := len(r.Key) + len(data); size > maxItem {
		return nil, driver.KeyErrorf("a key and its value must have less than %d bytes together, and these have %d", maxItem, size)
	}
	item["value"] = &types.AttributeValueMemberB{Value: data}
	if isJSON && utf8.Valid(data) {
		item["value"] = text(string(data))
	}
	if ttl := r.Metadata["ttlInSeconds"]; ttl != "" && ttl != "-1" && s.ttlName != "" {
		seconds, err := strconv.ParseInt(ttl, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("ttlInSeconds is %q: write a whole number", ttl)
		}
		item[s.ttlName] = inSeconds(seconds)
	}
	return item, nil
}

// expression is the condition of a write. Its zero value is none.
type expression struct {
	text   *string
	names  map[string]string
	values attributes
}

// condition returns what the stored item must be like for all operations, which have one key.
func (s *store) condition(operations ...state.TransactionalStateOperation) expression {
	hasValue := "attribute_exists(etag)"
	if s.ttlName != "" {
		hasValue = "(attribute_exists(etag) AND NOT #expires <= :now)"
	}
	var parts []string
	values := attributes{}
	for i, o := range operations {
		var etag *string
		switch o := o.(type) {
		case state.DeleteRequest:
			etag = o.ETag
		case state.SetRequest:
			if etag = o.ETag; etag == nil && o.Options.Concurrency == state.FirstWrite {
				parts = append(parts, "NOT "+hasValue)
			}
		}
		if etag != nil {
			name := ":etag" + strconv.Itoa(i)
			parts, values[name] = append(parts, hasValue, "etag = "+name), text(*etag)
		}
	}
	if len(parts) == 0 {
		return expression{}
	}
	e := expression{text: new(strings.Join(parts, " AND "))}
	if s.ttlName != "" {
		e.names, values[":now"] = map[string]string{"#expires": s.ttlName}, inSeconds(0)
	}
	if len(values) > 0 { // the service refuses an empty map
		e.values = values
	}
	return e
}

// conflict returns an ETagError if err says that a condition was false. Otherwise it returns err.
func conflict(err error) error {
	_, failed := errors.AsType[*types.ConditionalCheckFailedException](err)
	if failed || canceledFor(err, "ConditionalCheckFailed") {
		return state.NewETagError(state.ETagMismatch, err)
	}
	return err
}

// UniqueETags tells the building block that no ETag comes back: each is random.
func (*store) UniqueETags() map[string]string { return nil }

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (*store) ReportsConflicts() {}

// CheckWrite implements driver.WriteChecker.
func (s *store) CheckWrite(_ context.Context, r *state.SetRequest) error {
	item, err := s.item(r)
	if err != nil {
		return err
	}
	size := 0
	for name, attribute := range item {
		size += len(name) + len(textOf(attribute))
		switch attribute := attribute.(type) {
		case *types.AttributeValueMemberB:
			size += len(attribute.Value)
		case *types.AttributeValueMemberN: // Two digits share a byte.
			size += (len(attribute.Value)+1)/2 + 1
		}
	}
	if size > maxItem {
		return driver.KeyErrorf("an item must have at most %d bytes with its key and ETag, and this one has %d", maxItem, size)
	}
	return nil
}
