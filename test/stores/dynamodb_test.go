package stores

import (
	"os"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/aws/dynamodb"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// The client must never ask the metadata service of a cloud for credentials.
func init() { os.Setenv("AWS_EC2_METADATA_DISABLED", "true") }

func dynamoDB(url string) component.Spec {
	return spec("state.aws.dynamodb", "v1", map[string]string{
		"endpoint": url, "region": "us-east-1", "accessKey": "any", "secretKey": "any", "table": "state",
	})
}

// This emulator has no transactions.
func TestDynamoDB(t *testing.T) {
	t.Parallel()
	s := with(dynamoDB(servers.DynamoDB(t, "state", "key")), "ttlAttributeName", "expires")
	defer goSilent(t, s, "endpoint")()
	statetest.Run(t, s, statetest.Transactions, statetest.LargeValues)
	wantCapacity(t, s, sized(400<<10-48), sized(400<<10-47))
	statetest.RunDurable(t, s)
	cable := servers.NewCable(t, strings.TrimPrefix(s.Metadata["endpoint"], "http://"))
	statetest.RunBatches(t, with(s, "endpoint", "http://"+cable.Address), cable.RoundTrips, 50)
	loseResponses(t, s, "endpoint")

	c := newClient(t, s)
	shareValues(t, c, openLibrary(t, dynamodb.NewDynamoDBStateStore, s))
	wantRule(t, c.save(bytesValue("large", strings.Repeat("x", 400<<10))), "less than 409600 bytes")
}

// This emulator has transactions, but is too slow for the suite and does not isolate concurrent calls.
func TestDynamoDBTransactions(t *testing.T) {
	t.Parallel()
	s := with(dynamoDB(servers.DynamoDBWithTransactions(t, "state", "id")), "partitionKey", "id")
	for _, s := range []component.Spec{s, with(s, "ttlAttributeName", "expires")} {
		c := newClient(t, s)
		none, create := state.Condition{}, state.Condition{Concurrency: "first-write"}
		require.NoError(t, c.transact(upsertOf(jsonValue("a", `0`), create), upsertOf(jsonValue("a", `1`), none), upsertOf(bytesValue("b", "\xff"), create), deleteOf("never", none)))
		old := state.Condition{ETag: c.get("a").ETag}
		require.NoError(t, c.transact(upsertOf(jsonValue("a", `2`), old)))
		for _, failing := range [][]state.Operation{
			{upsertOf(jsonValue("a", `3`), old)},
			{upsertOf(jsonValue("a", `3`), create)},
			{upsertOf(jsonValue("a", `3`), old), upsertOf(jsonValue("a", `4`), none)},
			{upsertOf(jsonValue("never", `3`), old)},
			{deleteOf("a", old)},
		} {
			require.ErrorContains(t, c.transact(append(failing, deleteOf("b", none))...), "etag mismatch")
		}
		c.want("a", `2`)
		c.want("b", "\xff")
		require.NoError(t, c.transact(deleteOf("a", state.Condition{ETag: c.get("a").ETag}), deleteOf("b", none)))
		c.want("a", "")
	}

	runWorkflows(t, s, statetest.KeyLists)

	dapr := openLibrary(t, dynamodb.NewDynamoDBStateStore, s).(contrib.TransactionalStore)
	stale := []contrib.TransactionalStateOperation{contrib.DeleteRequest{Key: "app||a", ETag: new("old")}}
	require.NoError(t, dapr.Multi(t.Context(), &contrib.TransactionalStateRequest{Operations: stale}), libraryFixed)
}
