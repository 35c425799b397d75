package components

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// serviceBus returns the settings for a new mock server.
func serviceBus(t *testing.T) settings {
	t.Helper()
	return settings{
		"connectionString":        "Endpoint=sb://" + servers.AMQP(t) + ";SharedAccessKeyName=any;SharedAccessKey=any;UseDevelopmentEmulator=true",
		"disableEntityManagement": "true",
	}
}

// eventHubs returns the settings for a new mock server, with checkpoints in the storage.
func eventHubs(t *testing.T, storage servers.AzureStorage, container string) settings {
	t.Helper()
	return settings{
		"connectionString": serviceBus(t)["connectionString"], "storageAccountName": storage.Account, "storageContainerName": container,
		"storageConnectionString": fmt.Sprintf("AccountName=%s;AccountKey=%s;BlobEndpoint=%s/%[1]s", storage.Account, storage.Key, storage.Blob),
	}
}

func TestServiceBusBinding(t *testing.T) {
	t.Parallel()
	b := openBinding(t, "bindings.azure.servicebusqueues", with(serviceBus(t), settings{"queueName": "jobs"}))
	testQueue(t, b, nil)

	b.call(t, "create", `"next"`, settings{"Label": "paid", "region": "eu"})
	b.receive(t)
	e := next(t, b.events)
	assert.Equal(t, `"next"`, e.body, "the last event was acknowledged")
	assert.Equal(t, "paid", e.header.Get("Label"))
	assert.Equal(t, "eu", e.header.Get("Region"))
	e.respond(http.StatusOK, "")
}

func testEventHubsBinding(t *testing.T, storage servers.AzureStorage) {
	t.Helper()
	s := with(eventHubs(t, storage, "binding"), settings{"consumerGroup": "shop", "backOffDuration": "10ms"})
	s["connectionString"] += ";EntityPath=jobs"
	b := openBinding(t, "bindings.azure.eventhubs", s)
	b.call(t, "create", "1", nil)
	b.call(t, "create", "2", nil)
	expect := func(want string) event {
		e := next(t, b.events)
		assert.Equal(t, want, e.body)
		return e
	}
	stop, wait := b.receive(t)
	expect("1").respond(http.StatusInternalServerError, "")
	expect("1").respond(http.StatusOK, "")
	b.logs(t, "the topic is blocked: ")
	last := expect("2")
	stop()
	last.respond(http.StatusInternalServerError, "")
	wait()
	b.receive(t)
	expect("2").respond(http.StatusOK, "")
}
