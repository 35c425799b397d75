package stores

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/azure/cosmosdb"
	"github.com/dapr/components-contrib/state/azure/tablestorage"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Settings of state.azure.blobstorage: retryCount.
func TestAzureStorage(t *testing.T) {
	t.Parallel()
	account := servers.Azurite(t)
	lacks := []string{statetest.Transactions, statetest.TTL, statetest.AnyKeys}
	blobs := func(version string) component.Spec {
		return spec("state.azure.blobstorage", version, map[string]string{
			"endpoint": account.Blob, "accountName": account.Account, "accountKey": account.Key, "containerName": "state-" + version,
		})
	}
	tables := spec("state.azure.tablestorage", "v1", map[string]string{
		"serviceURL": account.Table + "/" + account.Account, "accountName": account.Account, "accountKey": account.Key, "tableName": "state",
	})
	defer goSilent(t, with(blobs("v2"), "containerName", "silent"), "endpoint")()
	defer goSilent(t, with(tables, "tableName", "silent"), "serviceURL")()

	t.Run("blobs v2", func(t *testing.T) {
		statetest.Run(t, blobs("v2"), lacks...)
		statetest.RunDurable(t, blobs("v2"))
		loseResponses(t, blobs("v2"), "endpoint")

		var attempts atomic.Int32
		c := newClient(t, behindProxy(t, with(blobs("v2"), "retryCount", "5"), "endpoint", func(r *http.Request, forward func() int) int {
			if !strings.HasSuffix(r.URL.Path, "refused") {
				return forward()
			}
			attempts.Add(1)
			return http.StatusServiceUnavailable
		}))
		require.Error(t, c.save(jsonValue("refused", `1`)))
		require.EqualValues(t, 6, attempts.Load())
	})
	// The versions differ only in the names of the blobs. Those of v1 have no prefix, so the suite does not apply.
	t.Run("blobs v1", func(t *testing.T) {
		c, longest := newClient(t, blobs("v1")), strings.Repeat("k", 1024)
		require.NoError(t, c.save(jsonValue("a/b c é", `1`), bytesValue(longest, "\x00\xff")))
		c.want(longest, "\x00\xff")
		newClient(t, with(blobs("v1"), "keyPrefix", "other")).want("a/b c é", `1`)
		require.Equal(t, []string{"a/b c é", longest}, c.keys(""))
		require.Equal(t, []string{"a/b c é"}, c.keys("a/"))
		wantRule(t, c.save(jsonValue("..", `1`)), "must not be . or ..")
		wantRule(t, c.save(jsonValue(longest+"k", `1`)), "at most 1024 characters")
		statetest.RunDurable(t, blobs("v1"))
	})
	t.Run("tables", func(t *testing.T) {
		s := tables
		statetest.Run(t, s, append(lacks, statetest.LargeValues)...)
		wantCapacity(t, s, sized(32<<10), sized(32<<10+1))
		statetest.RunDurable(t, s)
		loseResponses(t, s, "serviceURL")

		c, dapr := newClient(t, s), openLibrary(t, tablestorage.NewAzureTablesStateStore, s)
		shareValues(t, c, dapr)
		require.NoError(t, dapr.Set(t.Context(), &contrib.SetRequest{Key: "app||it's", Value: 1}))
		c.want("it's", `1`)
		for _, prefix := range []string{"none", "o' or 'a' eq 'a"} {
			other := newClient(t, with(with(s, "tableName", "listed"), "keyPrefix", prefix))
			require.NoError(t, other.save(jsonValue("a'", `1`), jsonValue("b''", `1`), jsonValue("c", `1`)))
			require.Equal(t, []string{"a'", "b''", "c"}, other.keys(""))
		}
		wantRule(t, c.save(bytesValue("large", strings.Repeat("x", 40_000))), "at most 64 KiB")
	})
}

// The emulator deletes no expired values, as a container without a time to live, and a transaction that fails keeps its earlier operations.
//
// Settings of state.azure.cosmosdb: url, masterKey, database, collection, contenttype.
func TestCosmosDB(t *testing.T) {
	t.Parallel()
	address, key := servers.CosmosDB(t, "database", "state")
	s := spec("state.azure.cosmosdb", "v1", map[string]string{"url": address, "masterKey": key, "database": "database", "collection": "state"})
	// The proxy makes the account name the cable's address.
	defer goSilent(t, behindProxy(t, s, "url", func(_ *http.Request, forward func() int) int { return forward() }), "url")()
	statetest.Run(t, s, statetest.Transactions, statetest.PromptExpiry, statetest.AnyKeys)
	wantCapacity(t, s, sized(1500<<10), sized(1540<<10))
	statetest.RunDurable(t, s)

	t.Run("query suite", func(t *testing.T) { statetest.RunQueries(t, s, statetest.FastQueries) })
	t.Run("lost responses", func(t *testing.T) { loseResponses(t, s, "url") })
	t.Run("shares a container with Dapr", func(t *testing.T) {
		c, dapr := newClient(t, s), openLibrary(t, cosmosdb.NewCosmosDBStateStore, s)
		shareValues(t, c, dapr)
		require.NoError(t, dapr.Set(t.Context(), &contrib.SetRequest{Key: "app||old", Value: json.RawMessage(`{"latitude":48.858370123}`)}))
		c.want("old", `{"latitude":48.858370123}`)
		got, err := dapr.Get(t.Context(), &contrib.GetRequest{Key: "app||old"})
		require.NoError(t, err)
		require.JSONEq(t, `{"latitude":48.85837}`, string(got.Data), libraryFixed)
	})
	t.Run("keeps every digit, also in queries", func(t *testing.T) {
		const short, long = `{"kind":"number","n":1e-9}`, `{"kind":"number","n":9007199254740993}`
		c := newClient(t, s)
		require.NoError(t, c.save(jsonValue("short", short), bytesValue("long", long)))
		c.want("short", short)
		c.want("long", long)
		results, _ := c.query(`{"filter":{"EQ":{"kind":"number"}}}`)
		require.ElementsMatch(t, []string{"short=" + short, "long=" + long}, results)
	})
	t.Run("queries through the gateway", func(t *testing.T) { queryCosmosDB(t, s) })
	t.Run("text", func(t *testing.T) {
		c := newClient(t, with(s, "contenttype", "text/plain"))
		require.NoError(t, c.save(bytesValue("text", `a "b"`), jsonValue("string", `"a"`), bytesValue("binary", "\xff")))
		c.want("text", `a "b"`)
		c.want("string", `"a"`)
		c.want("binary", "\xff")
	})
	t.Run("expiry", func(t *testing.T) {
		c, r := newClient(t, s), jsonValue("expires", `1`)
		r.Metadata = map[string]string{"ttlInSeconds": "100"}
		require.NoError(t, c.save(r))
		require.NotEmpty(t, c.get("expires").Metadata["ttlExpireTime"])
		r.Metadata["ttlInSeconds"] = "0"
		require.NoError(t, c.save(r))
		require.Empty(t, c.get("expires").Metadata)
	})
	t.Run("expiry of the container", func(t *testing.T) {
		response, err := new(http.Client).Post(address+"/dbs/database/colls", "application/json",
			strings.NewReader(`{"id":"expiring","defaultTtl":1000,"partitionKey":{"paths":["/partitionKey"],"kind":"Hash"}}`))
		require.NoError(t, err)
		response.Body.Close()
		c, endless := newClient(t, with(s, "collection", "expiring")), jsonValue("endless", `1`)
		endless.Metadata = map[string]string{"ttlInSeconds": "-1"}
		require.NoError(t, c.save(jsonValue("usual", `1`), endless))
		items, err := c.BulkGet(t.Context(), "statestore", []string{"usual", "endless"}, 0, map[string]string{"daprExpiry": "true"})
		require.NoError(t, err)
		require.NotEmpty(t, items[0].Metadata["ttlExpireTime"])
		require.Empty(t, items[1].Metadata)
	})
	t.Run("a first-write replaces an expired value", func(t *testing.T) {
		c, create := newClient(t, s), state.Condition{Concurrency: "first-write"}
		for _, key := range []string{"lease", "lease in a transaction"} {
			r := jsonValue(key, `1`)
			r.Metadata = map[string]string{"ttlInSeconds": "1"}
			require.NoError(t, c.save(r))
		}
		eventually.True(t, func() bool { return len(c.get("lease in a transaction").Data) == 0 }, "the values have expired")
		require.NoError(t, c.save(upsertOf(jsonValue("lease", `2`), create).SaveRequest))
		require.NoError(t, c.transact(upsertOf(jsonValue("lease in a transaction", `2`), create)))
		c.want("lease", `2`)
		c.want("lease in a transaction", `2`)
	})
	t.Run("a large object with spaces is not copied", func(t *testing.T) {
		c, large := newClient(t, s), `{"text": "`+strings.Repeat("x", 1<<20)+`"}`
		require.NoError(t, c.save(bytesValue("large", large)))
		c.want("large", strings.Replace(large, " ", "", 1)) // there is no room for a copy
	})
	t.Run("transactions", func(t *testing.T) { transactInCosmosDB(t, newClient(t, s)) })
	t.Run("only an eventual read lowers the account's consistency", func(t *testing.T) { readCosmosDB(t, s) })
	runWorkflows(t, s, statetest.KeyLists)
}

func readCosmosDB(t *testing.T, s component.Spec) {
	t.Helper()
	levels := make(chan string, 10)
	c := newClient(t, behindProxy(t, s, "url", func(r *http.Request, forward func() int) int {
		if strings.HasSuffix(r.URL.Path, "watched") {
			levels <- r.Header.Get("X-Ms-Consistency-Level")
		}
		return forward()
	}))
	for consistency, want := range map[string]string{"strong": "", "": "", "eventual": "Eventual"} {
		_, err := c.Get(t.Context(), "statestore", state.GetRequest{Key: "watched", Consistency: consistency})
		require.NoError(t, err)
		require.Len(t, levels, 1)
		require.Equal(t, want, <-levels, consistency)
	}
}

// The emulator ignores the partition of a query, and orders across partitions, which the service's gateway can refuse.
func queryCosmosDB(t *testing.T, s component.Spec) {
	t.Helper()
	var partition atomic.Value
	c := newClient(t, behindProxy(t, with(s, "keyPrefix", "gateway"), "url", func(r *http.Request, forward func() int) int {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		partition.Store(r.Header.Get("X-Ms-Documentdb-Partitionkey"))
		if bytes.Contains(body, []byte("ORDER BY")) {
			return http.StatusBadRequest
		}
		return forward()
	}))
	require.NoError(t, c.save(jsonValue("a", `{"n":10}`), jsonValue("b", `{"n":9}`), jsonValue("c", `{"n":11}`)))
	results, _ := c.query(`{"sort":[{"key":"n"}],"page":{"limit":2}}`)
	require.Equal(t, []string{`b={"n":9}`, `a={"n":10}`}, results)
	require.Empty(t, partition.Load())

	_, err := c.Query(t.Context(), "statestore", []byte(`{}`), map[string]string{"partitionKey": "one"})
	require.NoError(t, err)
	require.Equal(t, `["one"]`, partition.Load())
}

func transactInCosmosDB(t *testing.T, c client) {
	t.Helper()
	const quoted = `a","id":"b`
	none, partition := state.Condition{}, map[string]string{"partitionKey": "cart"}
	transact := func(o ...state.Operation) error { return c.Transact(t.Context(), "statestore", o, partition) }
	get := func(key string) state.Item {
		item, err := c.Get(t.Context(), "statestore", state.GetRequest{Key: key, Metadata: partition})
		require.NoError(t, err)
		return item
	}

	require.NoError(t, transact(deleteOf("never", none), upsertOf(jsonValue("a", `1`), none), upsertOf(jsonValue(quoted, `1`), state.Condition{Concurrency: "first-write"})))
	first := state.Condition{ETag: get("a").ETag}
	require.NoError(t, transact(upsertOf(jsonValue("a", `2`), first), deleteOf(quoted, state.Condition{ETag: get(quoted).ETag})))
	for _, o := range []state.Operation{
		upsertOf(jsonValue("a", `3`), first), deleteOf("a", first), upsertOf(jsonValue("a", `3`), state.Condition{Concurrency: "first-write"}),
		upsertOf(jsonValue(quoted, `3`), first), deleteOf(quoted, first),
	} {
		require.ErrorContains(t, transact(o, deleteOf("a", none)), "etag mismatch")
	}
	require.Equal(t, `2`, string(get("a").Data))
	require.Empty(t, get(quoted).Data)

	// Without a partition key, each key has its own partition.
	require.NoError(t, c.transact(upsertOf(jsonValue("a", `4`), none)))
	c.want("a", `4`)
	wantRule(t, c.transact(deleteOf("a", none), deleteOf("b", none)), "set the metadata partitionKey")
}
