package kinesis

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

// shardEnd is the checkpoint of a shard that is closed and has no more records.
const shardEnd = "SHARD_END"

// position says where the reading of a shard continues.
type position struct {
	// checkpoint is the sequence number of the last processed record, or shardEnd. Before the first record it is
	// empty, and since counts, whose zero value means the oldest record. Child shards inherit since.
	checkpoint string
	since      time.Time
}

var errLeaseLost = errors.New("another replica has taken the shard")

// leases keeps the position and the owner of each shard. It is safe for concurrent use.
type leases interface {
	// prepare is called before each reader starts.
	prepare(ctx context.Context) error
	// take returns the shard's position, which has since if none is stored. It leases the shard unless that has
	// ended or has another owner.
	take(ctx context.Context, shard string, since time.Time) (at position, taken bool, err error)
	// renew stores the position and extends the lease. It may return errLeaseLost.
	renew(ctx context.Context, shard string, at position) error
	// release stores the position and ends the lease. It may return errLeaseLost.
	release(ctx context.Context, shard string, at position) error
}

// memory has the positions of the mode extended, whose users have no right to a table.
type memory struct{ positions sync.Map }

func (*memory) prepare(context.Context) error { return nil }

func (m *memory) take(_ context.Context, shard string, since time.Time) (position, bool, error) {
	stored, _ := m.positions.LoadOrStore(shard, position{since: since})
	at := stored.(position)
	return at, at.checkpoint != shardEnd, nil
}

func (*memory) renew(context.Context, string, position) error { return nil }

func (m *memory) release(_ context.Context, shard string, at position) error {
	m.positions.Store(shard, at)
	return nil
}

// table is the table in DynamoDB that Dapr uses. An item has the strings ShardID, AssignedTo, LeaseTimeout and
// Checkpoint. We add SinceV1, which is position.since.
type table struct {
	client      *dynamodb.Client
	name, owner string
}

type item = map[string]types.AttributeValue

func text(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }

func timestamp(t time.Time) types.AttributeValue { return text(t.UTC().Format(time.RFC3339Nano)) }

func textOf(i item, name string) string {
	if s, ok := i[name].(*types.AttributeValueMemberS); ok {
		return s.Value
	}
	return ""
}

func (t *table) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	describe := &dynamodb.DescribeTableInput{TableName: &t.name}
	_, err := t.client.DescribeTable(ctx, describe)
	if _, missing := errors.AsType[*types.ResourceNotFoundException](err); missing {
		_, err = t.client.CreateTable(ctx, &dynamodb.CreateTableInput{
			TableName:             &t.name,
			AttributeDefinitions:  []types.AttributeDefinition{{AttributeName: aws.String("ShardID"), AttributeType: types.ScalarAttributeTypeS}},
			KeySchema:             []types.KeySchemaElement{{AttributeName: aws.String("ShardID"), KeyType: types.KeyTypeHash}},
			ProvisionedThroughput: &types.ProvisionedThroughput{ReadCapacityUnits: aws.Int64(10), WriteCapacityUnits: aws.Int64(10)},
		})
		if _, byAnother := errors.AsType[*types.ResourceInUseException](err); err == nil || byAnother {
			err = dynamodb.NewTableExistsWaiter(t.client, func(o *dynamodb.TableExistsWaiterOptions) {
				o.MinDelay = time.Second
				o.MaxDelay = 2 * time.Second
			}).Wait(ctx, describe, requestTimeout)
		}
	}
	if err != nil {
		return fmt.Errorf("open the table %s in DynamoDB, which keeps the checkpoints: %w", t.name, err)
	}
	return nil
}

func (t *table) take(ctx context.Context, shard string, since time.Time) (position, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, renewInterval) // most of the lease must be left afterwards
	defer cancel()
	read, err := t.client.GetItem(ctx, &dynamodb.GetItemInput{TableName: &t.name, Key: item{"ShardID": text(shard)}, ConsistentRead: aws.Bool(true)})
	if err != nil {
		return position{}, false, fmt.Errorf("read the lease of %s: %w", shard, err)
	}
	owner, timeout := textOf(read.Item, "AssignedTo"), textOf(read.Item, "LeaseTimeout")
	expiry, _ := time.Parse(time.RFC3339Nano, timeout) // a lease without a valid time has expired
	held := owner != "" && owner != t.owner && time.Now().Before(expiry)
	at := positionOf(read.Item, since)
	if held || at.checkpoint == shardEnd {
		return at, false, nil
	}

	values := item{":me": text(t.owner), ":until": timestamp(time.Now().Add(leaseTime)), ":since": timestamp(at.since)}
	unchanged := "attribute_not_exists(AssignedTo) OR attribute_not_exists(LeaseTimeout) OR AssignedTo = :me"
	if timeout != "" {
		unchanged += " OR LeaseTimeout = :timeout"
		values[":timeout"] = text(timeout)
	}
	taken, err := t.update(ctx, shard, "SET AssignedTo = :me, LeaseTimeout = :until, SinceV1 = if_not_exists(SinceV1, :since)", unchanged, values)
	if errors.Is(err, errLeaseLost) {
		return position{}, false, nil
	}
	return positionOf(taken, since), err == nil, err
}

func positionOf(i item, since time.Time) position {
	checkpoint := textOf(i, "Checkpoint")
	if stored, err := time.Parse(time.RFC3339Nano, textOf(i, "SinceV1")); err == nil {
		since = stored
	} else if checkpoint != "" { // Dapr has read this shard, so all records of its children are due
		since = time.Time{}
	}
	return position{checkpoint: checkpoint, since: since}
}

func (t *table) renew(ctx context.Context, shard string, at position) error {
	return t.store(ctx, shard, at, time.Now().Add(leaseTime), "")
}

func (t *table) release(ctx context.Context, shard string, at position) error {
	return t.store(ctx, shard, at, time.Now(), " REMOVE AssignedTo")
}

func (t *table) store(ctx context.Context, shard string, at position, until time.Time, remove string) error {
	set, values := "SET LeaseTimeout = :until", item{":me": text(t.owner), ":until": timestamp(until)}
	if at.checkpoint != "" {
		set += ", Checkpoint = :checkpoint"
		values[":checkpoint"] = text(at.checkpoint)
	}
	_, err := t.update(ctx, shard, set+remove, "AssignedTo = :me", values)
	return err
}

// update returns the changed item, or errLeaseLost if the condition is false.
func (t *table) update(ctx context.Context, shard, change, condition string, values item) (item, error) {
	updated, err := t.client.UpdateItem(ctx, &dynamodb.UpdateItemInput{
		TableName: &t.name, Key: item{"ShardID": text(shard)}, UpdateExpression: &change, ConditionExpression: &condition,
		ExpressionAttributeValues: values, ReturnValues: types.ReturnValueAllNew,
	})
	if _, lost := errors.AsType[*types.ConditionalCheckFailedException](err); lost {
		return nil, errLeaseLost
	}
	if err != nil {
		return nil, fmt.Errorf("write the lease of %s: %w", shard, err)
	}
	return updated.Attributes, nil
}
