package components

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestAzureStorage(t *testing.T) {
	t.Parallel()
	storage := servers.Azurite(t)
	account := settings{"accountName": storage.Account, "accountKey": storage.Key}

	t.Run("bindings.azure.blobstorage", func(t *testing.T) {
		t.Parallel()
		b := openBinding(t, "bindings.azure.blobstorage", with(account, settings{"endpoint": storage.Blob, "containerName": "files"}))
		testFiles(t, b, settings{"blobName": "a b.txt", "deleteSnapshots": "include"}) // Azurite refuses the driver's empty default
		b.call(t, "bulkCreate", `{"items": [{"blobName": "a", "data": "1"}, {"blobName": "b", "data": "2"}]}`, nil)
		assert.JSONEq(t, `[{"blobName": "a", "data": "MQ=="}]`, b.call(t, "bulkGet", `{"items": [{"blobName": "a"}]}`, nil))
		assert.Contains(t, b.call(t, "presign", "", settings{"blobName": "b", "signTTL": "1h"}), "sig=")
	})

	t.Run("bindings.azure.storagequeues", func(t *testing.T) {
		t.Parallel()
		target, err := url.Parse(storage.Queue)
		require.NoError(t, err)
		proxy, deleted := httputil.NewSingleHostReverseProxy(target), make(chan struct{}, 1)
		endpoint := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				deleted <- struct{}{}
			}
			if r.Method == http.MethodPost {
				assert.Equal(t, "2147483647", r.URL.Query().Get("messagettl"), "a message waits for its app")
			}
			proxy.ServeHTTP(w, r)
		}))
		testQueue(t, openBinding(t, "bindings.azure.storagequeues", with(account, settings{
			"endpoint": endpoint, "queueName": "jobs", "pollingInterval": "100ms", "visibilityTimeout": "1s",
		})), nil)
		next(t, deleted)
	})

	for queue, base64 := range map[string]bool{"plain": false, "base64": true} {
		t.Run("a slow handler of the queue "+queue, func(t *testing.T) {
			t.Parallel()
			testSlowStorageQueueHandler(t, storage, queue, base64)
		})
	}

	t.Run("a slow handler with a chosen timeout", func(t *testing.T) {
		t.Parallel()
		testChosenVisibilityTimeout(t, storage)
	})

	t.Run("bindings.azure.eventhubs", func(t *testing.T) {
		t.Parallel()
		testEventHubsBinding(t, storage)
	})

	t.Run("pubsub.azure.eventhubs", func(t *testing.T) {
		t.Parallel()
		testBroker(t, "pubsub.azure.eventhubs", with(eventHubs(t, storage, "broker"), settings{"backOffDuration": "10ms"}))
		pubsubtest.RunBatches(t, pubsubtest.Broker{Component: spec("pubsub.azure.eventhubs", eventHubs(t, storage, "batches")), OrderedBatches: true})
	})
}

func TestCosmosDB(t *testing.T) {
	t.Parallel()
	address, key := servers.CosmosDB(t, "shop", "orders")
	b := openBinding(t, "bindings.azure.cosmosdb", settings{"url": address, "masterKey": key, "database": "shop", "collection": "orders", "partitionKey": "partitionKey"})
	const order = `{"id": "a", "partitionKey": "p", "count": 2}`
	b.call(t, "create", order, nil)
	assert.Contains(t, must(t, http.MethodGet, address+"/dbs/shop/colls/orders/docs/a", "", `x-ms-documentdb-partitionkey: ["p"]`), `"count":2`)
	b.fails(t, "create", order, nil, "409")
	b.fails(t, "create", `{"id": "b"}`, nil, "missing partitionKey")
}

// request is what a mock server has received.
type request struct {
	path, body string
	header     http.Header
}

// webhook returns the URL of a server that responds with 200, or 400 if the body is "bad".
func webhook(t *testing.T) (url string, requests <-chan request) {
	t.Helper()
	received := make(chan request, 10)
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received <- request{r.URL.Path, string(body), r.Header}
		if string(body) == `"bad"` {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, "the reason")
		}
	})), received
}

// The input needs Microsoft's hosts.
func TestEventGridOutput(t *testing.T) {
	t.Parallel()
	address, requests := webhook(t)
	b := openBinding(t, "bindings.azure.eventgrid", settings{"direction": "output", "topicEndpoint": address + "/api/events", "accessKey": "key"})
	const cloudEvent = `{"specversion": "1.0", "id": "1", "source": "shop", "type": "order"}`
	b.call(t, "create", cloudEvent, nil)
	r := next(t, requests)
	assert.Equal(t, "/api/events", r.path)
	assert.JSONEq(t, cloudEvent, r.body)
	assert.Equal(t, "application/cloudevents+json", r.header.Get("Content-Type"))
	assert.Equal(t, "key", r.header.Get("aeg-sas-key"))
	b.fails(t, "create", `"bad"`, nil, "the reason")
}

func TestSignalR(t *testing.T) {
	t.Parallel()
	address, requests := webhook(t)
	b := openBinding(t, "bindings.azure.signalr", settings{"connectionString": "Endpoint=" + address + ";AccessKey=key;Version=1.0;", "hub": "chat"})
	const message = `{"target": "say", "arguments": ["hello"]}`
	b.call(t, "create", message, settings{"group": "room"})
	r := next(t, requests)
	assert.Equal(t, "/api/hubs/chat/groups/room/:send", r.path)
	assert.JSONEq(t, message, r.body)
	assert.Contains(t, r.header.Get("Authorization"), "Bearer ey")
	assert.Contains(t, b.call(t, "clientNegotiate", "", settings{"user": "u"}), `"url":"`+address+`/client/?hub=chat"`)
	b.fails(t, "create", `"bad"`, nil, "the reason")
}
