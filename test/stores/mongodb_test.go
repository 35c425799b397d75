package stores

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/mongodb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo"
	"go.mongodb.org/mongo-driver/mongo/options"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// replicaSet starts a replica set "tests" with one member. It returns its address and its database admin.
func replicaSet(t *testing.T) (string, *mongo.Database) {
	t.Helper()
	address := servers.MongoDB(t, "--replSet", "tests", "--setParameter", "enableTestCommands=1")
	conn, err := mongo.Connect(t.Context(), options.Client().SetHosts([]string{address}).SetDirect(true))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Disconnect(context.WithoutCancel(t.Context()))) })
	admin := conn.Database("admin")
	members := bson.A{bson.M{"_id": 0, "host": address}}
	require.NoError(t, admin.RunCommand(t.Context(), bson.M{"replSetInitiate": bson.M{"_id": "tests", "members": members}}).Err())
	require.Eventually(t, func() bool {
		var hello struct{ IsWritablePrimary bool }
		return admin.RunCommand(t.Context(), bson.M{"hello": 1}).Decode(&hello) == nil && hello.IsWritablePrimary
	}, time.Minute, 50*time.Millisecond)
	return address, admin
}

// A failover would roll back a write that only the primary has.
func TestMongoDBAcknowledgesOnlyReplicatedWrites(t *testing.T) {
	t.Parallel()
	primary, admin := replicaSet(t)
	secondary := servers.MongoDB(t, "--replSet", "tests", "--setParameter", "enableTestCommands=1")
	members := bson.A{bson.M{"_id": 0, "host": primary}, bson.M{"_id": 1, "host": secondary, "priority": 0}}
	eventually.NoError(t, eventually.Limit, func() error {
		return admin.RunCommand(t.Context(), bson.M{"replSetReconfig": bson.M{"_id": "tests", "version": 2, "members": members}}).Err()
	})
	s := spec("state.mongodb", "v1", map[string]string{"host": primary, "params": "replicaSet=tests&wtimeoutMS=500"})
	eventually.True(t, func() bool { // a new member counts only after its initial sync
		var status struct{ WriteMajorityCount int }
		return admin.RunCommand(t.Context(), bson.M{"replSetGetStatus": 1}).Decode(&status) == nil && status.WriteMajorityCount == 2
	}, "the secondary has joined")
	c := newClient(t, s)
	eventually.NoError(t, eventually.Limit, func() error { return c.save(jsonValue("replicated", `1`)) })

	conn, err := mongo.Connect(t.Context(), options.Client().SetHosts([]string{secondary}).SetDirect(true))
	require.NoError(t, err)
	defer conn.Disconnect(t.Context())
	pause := func(mode string) {
		command := bson.D{{Key: "configureFailPoint", Value: "stopReplProducer"}, {Key: "mode", Value: mode}}
		require.NoError(t, conn.Database("admin").RunCommand(t.Context(), command).Err())
	}
	pause("alwaysOn")
	defer pause("off")
	const unreplicated = "waiting for replication timed out"
	require.ErrorContains(t, c.save(jsonValue("single", `1`)), unreplicated)
	require.ErrorContains(t, c.Save(t.Context(), "statestore", []state.SaveRequest{jsonValue("a", `1`), jsonValue("b", `1`)}), unreplicated)
	require.ErrorContains(t, c.Delete(t.Context(), "statestore", state.DeleteRequest{Key: "single"}), unreplicated)

	newClient(t, s).want("replicated", `1`) // a sidecar can still start, and read
	require.NoError(t, newClient(t, with(s, "writeConcern", "1")).save(jsonValue("single", `2`)))
}

// Settings of state.mongodb: collectionName, operationTimeout.
func TestMongoDB(t *testing.T) {
	t.Parallel()
	address, admin := replicaSet(t)
	in := func(collection string) component.Spec {
		return spec("state.mongodb", "v1", map[string]string{"host": address, "params": "?replicaSet=tests", "collectionName": collection, "operationTimeout": "1m"})
	}
	finishSilence := goSilent(t, with(in("silent"), "params", "?directConnection=true"), "host")
	statetest.Run(t, in("suite"))
	wantCapacity(t, in("capacity"), sized(16<<20-200), sized(16<<20-20))
	statetest.RunDurable(t, in("suite"))
	// The set has no secondary, so a read that is not strong would fail.
	runWorkflows(t, with(in("workflows"), "params", "?replicaSet=tests&readPreference=secondary"))
	finishSilence()

	t.Run("shares a collection with Dapr", func(t *testing.T) {
		c, dapr := newClient(t, in("shared")), openLibrary(t, library.NewMongoDB, in("shared"))
		shareValues(t, c, dapr)
		require.NoError(t, c.save(jsonValue("k", `{"n":0.12345678901234567890}`)))
		require.NoError(t, dapr.Set(t.Context(), &contrib.SetRequest{Key: "app||k", Value: 1}))
		c.want("k", `1`)

		require.NoError(t, dapr.Set(t.Context(), &contrib.SetRequest{Key: "app||k", Value: []byte("$5 off")}))
		require.Equal(t, "null", string(c.get("k").Data), libraryFixed)
	})
	t.Run("reads what the first release has saved", func(t *testing.T) {
		c, release := newClient(t, in("released")), openLibrary(t, library.NewMongoDB, in("released"))
		for _, value := range []string{`{"n": 1}`, `[1]`, `"$text"`, `null`, `1.50`} {
			require.NoError(t, release.Set(t.Context(), &contrib.SetRequest{Key: "app||k", Value: json.RawMessage(value)}))
			c.want("k", value)
			results, _ := c.query(`{}`)
			require.Equal(t, []string{"k=" + value}, results)
		}
	})
	t.Run("keeps JSON that BSON would change", func(t *testing.T) {
		c := newClient(t, in("exact"))
		for _, value := range []string{
			`{"z":{"$date":1},"a":{"$numberLong":"1"},"":{},"$id":"1","$db":2,"<":[]}`, `[9007199254740993,0.12345678901234567890]`,
			`1e999`, `{"a":[1.0,10.50]}`, `1000000000000000000000`, `-0`, `{"\u0000":1}`, `["\ud800"]`, strings.Repeat("[", 90) + strings.Repeat("]", 90), strings.Repeat("[", 300) + strings.Repeat("]", 300),
		} {
			require.NoError(t, c.save(jsonValue("k", value)))
			c.want("k", value)
		}
		require.NoError(t, c.save(jsonValue("k", `{"a":1,"a":2}`)))
		c.want("k", `{"a":2}`)
	})
	t.Run("strong reads ignore the read preference", func(t *testing.T) {
		// The set has no secondary, so only a read of the primary gets a response.
		b := open(t, with(in("strong"), "params", "?replicaSet=tests&readPreference=secondary"))
		require.NoError(t, b.Save(t.Context(), "statestore", []state.SaveRequest{jsonValue("k", `1`)}))
		item, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: "k", Consistency: "strong"})
		require.NoError(t, err)
		require.Equal(t, "1", string(item.Data))
	})
	t.Run("batches", func(t *testing.T) {
		cable := servers.NewCable(t, address)
		statetest.RunBatches(t, with(with(in("batches"), "host", cable.Address), "params", "?directConnection=true"), cable.RoundTrips, 50)
		count, err := admin.Client().Database("daprStore").Collection("batches").CountDocuments(t.Context(), bson.M{})
		require.NoError(t, err)
		require.Zero(t, count, "deleted keys leave no document")
		count, err = admin.Client().Database("daprStore").Collection("suite").CountDocuments(t.Context(), bson.M{"_id": "app||durable"})
		require.NoError(t, err)
		require.EqualValues(t, 1, count, "collectionName names the collection")
	})
	t.Run("the time limit is the component's", func(t *testing.T) {
		_, err := open(t, with(in("suite"), "operationTimeout", "1ns")).Keys(t.Context(), "statestore", state.KeysRequest{Limit: 1})
		require.ErrorContains(t, err, "deadline")
	})
	t.Run("concerns", func(t *testing.T) { mongoDBConcerns(t, address, admin) })
	t.Run("query suite", func(t *testing.T) { statetest.RunQueries(t, in("model")) })
	t.Run("queries", func(t *testing.T) { queryMongoDB(t, newClient(t, in("queries"))) })
	t.Run("reports a commit that has failed", func(t *testing.T) {
		c := newClient(t, in("commit"))
		const badValue = 2
		require.NoError(t, admin.RunCommand(t.Context(), bson.D{
			{Key: "configureFailPoint", Value: "failCommand"}, {Key: "mode", Value: bson.M{"times": 1}},
			{Key: "data", Value: bson.M{"failCommands": bson.A{"commitTransaction"}, "errorCode": badValue}},
		}).Err())
		require.ErrorContains(t, c.transact(upsertOf(jsonValue("k", `1`), state.Condition{})), "failpoint")
		c.want("k", "")
	})
}

func queryMongoDB(t *testing.T, c client) {
	t.Helper()
	const a, b, long = `{"n":1,"to":{"name":"$a"}}`, `{"n":2.5,"to":{"name":"b"}}`, `{"n":9007199254740993,"list":[{"x":0.12345678901234567890}]}`
	expired := jsonValue("expired", a)
	expired.Metadata = map[string]string{"ttlInSeconds": "1"}
	require.NoError(t, c.save(jsonValue("a", a), jsonValue("b", b), expired))
	require.NoError(t, c.transact(upsertOf(jsonValue("c", long), state.Condition{})))
	require.Eventually(t, func() bool { return len(c.get("expired").Data) == 0 }, time.Minute, 50*time.Millisecond)
	for filter, want := range map[string][]string{
		`{"EQ":{"to.name":"$a"}}`:                        {"a=" + a},
		`{"NEQ":{"n":1}}`:                                {"b=" + b, "c=" + long},
		`{"IN":{"to.name":["b","z"]}}`:                   {"b=" + b},
		`{"AND":[{"GT":{"n":1}},{"LTE":{"n":2.5}}]}`:     {"b=" + b},
		`{"OR":[{"LT":{"n":2.5}},{"GTE":{"n":3}}]}`:      {"a=" + a, "c=" + long},
		`{"EQ":{"n\":{\"$gt\":0},\"value.to.name":"b"}}`: nil,
		`{"EQ":{"n":{"$gt":0}}}`:                         nil,
	} {
		got, _ := c.query(`{"sort":[{"key":"n"}],"filter":` + filter + `}`)
		assert.Equal(t, want, got, filter)
	}
	first, token := c.query(`{"sort":[{"key":"n","order":"DESC"}],"page":{"limit":2}}`)
	rest, _ := c.query(`{"sort":[{"key":"n","order":"DESC"}],"page":{"limit":2,"token":"` + token + `"}}`)
	assert.Equal(t, []string{"c=" + long, "b=" + b}, first)
	assert.Equal(t, []string{"a=" + a}, rest)
}

func TestMongoDBWithoutReplicaSet(t *testing.T) {
	t.Parallel()
	c := newClient(t, spec("state.mongodb", "v1", map[string]string{"connectionString": "mongodb://" + servers.MongoDB(t)}))
	require.NoError(t, c.save(jsonValue("k", `1`)))
	require.ErrorContains(t, c.transact(deleteOf("k", state.Condition{})), "transactions need a replica set")
	c.want("k", `1`)
}
