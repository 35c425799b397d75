package components

import (
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func (a aws) slowBindingHandler(t *testing.T) {
	const timeout = 4 * time.Second
	a.json(t, "sqs", "AmazonSQS.CreateQueue", `{"QueueName": "slow-jobs", "Attributes": {"VisibilityTimeout": "4"}}`)
	s := a.settings(settings{"queueName": "slow-jobs"})
	slow := openBinding(t, "bindings.aws.sqs", s)
	other := openBinding(t, "bindings.aws.sqs", s)
	slow.call(t, "create", "1", nil)
	stop, _ := slow.receive(t)
	running := next(t, slow.events)
	stop() // the handler outlives the subscription

	other.receive(t)
	select {
	case <-other.events:
		t.Fatal("another replica gets the event while its handler runs")
	case <-time.After(2 * timeout):
	}

	running.respond(http.StatusInternalServerError, "")
	failedAt := time.Now()
	next(t, other.events).respond(http.StatusOK, "")
	assert.Less(t, time.Since(failedAt), 4*timeout, "the queue's own timeout is the pause after a failure")
}

func (a aws) slowHandlerWithoutPermission(t *testing.T) {
	a.json(t, "sqs", "AmazonSQS.CreateQueue", `{"QueueName": "restricted"}`)
	deleted := make(chan struct{}, 1)
	endpoint := a.behind(t, func(w http.ResponseWriter, r *http.Request) bool {
		switch r.Header.Get("X-Amz-Target") {
		case "AmazonSQS.GetQueueAttributes":
			http.Error(w, `{"__type": "AccessDenied"}`, http.StatusForbidden)
			return true
		case "AmazonSQS.DeleteMessage":
			deleted <- struct{}{}
		}
		return false
	})
	b := openBinding(t, "bindings.aws.sqs", a.settings(settings{"queueName": "restricted", "endpoint": endpoint}))
	b.call(t, "create", "1", nil)
	b.receive(t)
	running := next(t, b.events)
	eventually.True(t, func() bool { return strings.Contains(b.log.String(), "cannot extend the visibility timeout") }, "the sidecar warns")
	running.respond(http.StatusOK, "")
	next(t, deleted)
}

func testChosenVisibilityTimeout(t *testing.T, storage servers.AzureStorage) {
	t.Helper()
	s := settings{
		"accountName": storage.Account, "accountKey": storage.Key, "endpoint": storage.Queue, "queueName": "chosen",
		"pollingInterval": "100ms", "visibilityTimeout": "3s",
	}
	slow := openBinding(t, "bindings.azure.storagequeues", s)
	other := openBinding(t, "bindings.azure.storagequeues", s)
	slow.call(t, "create", "1", nil)
	slow.receive(t)
	next(t, slow.events)
	other.receive(t)
	next(t, other.events).respond(http.StatusOK, "")
}

func testSlowStorageQueueHandler(t *testing.T, storage servers.AzureStorage, queue string, base64 bool) {
	t.Helper()
	target, err := url.Parse(storage.Queue)
	require.NoError(t, err)
	changes := make(chan string, 10)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.Request.URL.Query().Has("popreceipt") {
			changes <- r.Request.Method + " " + r.Status
		}
		return nil
	}
	sent := make(chan string, 10)
	endpoint := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "MessageText") {
			sent <- string(body)
		}
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		proxy.ServeHTTP(w, r)
	}))
	s := settings{"accountName": storage.Account, "accountKey": storage.Key, "endpoint": endpoint, "queueName": queue, "pollingInterval": "100ms"}
	if base64 {
		s = with(s, settings{"encodeBase64": "true", "decodeBase64": "true"})
	}
	b := openBinding(t, "bindings.azure.storagequeues", s)
	b.call(t, "create", textJSON, nil)
	created := next(t, sent)
	b.receive(t)
	running := next(t, b.events)

	require.Equal(t, "PUT 204 No Content", next(t, changes), "the event stays hidden while the app has it")
	assert.Equal(t, created, next(t, sent), "the message keeps its text")
	running.respond(http.StatusOK, "")
	require.Equal(t, "DELETE 204 No Content", next(t, changes))

	b.call(t, "create", "1", nil)
	next(t, b.events).respond(http.StatusOK, "")
	require.Equal(t, "DELETE 204 No Content", next(t, changes), "no request uses an outdated receipt")
	assert.NotContains(t, b.log.String(), "error")
}
