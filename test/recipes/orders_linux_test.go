package recipes

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const (
	token = "token-of-the-test"
	// patience is the limit for a recovery.
	patience = 3 * time.Minute
)

// newClient returns a client in the tests' own network.
func newClient() *http.Client {
	return &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
}

// call calls a sidecar, with POST if there is a body. It must succeed, with a text in its response.
func call(client *http.Client, host, path, body, want string) error {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	response, err := rig.Request(client, method, "http://"+host+":3500/v1.0/"+path, body, "dapr-api-token: "+token, "Content-Type: application/json")
	if err == nil && (response.Status >= 300 || !strings.Contains(response.Body, want)) {
		return fmt.Errorf("%s of %s: got %d %s, want %s", path, host, response.Status, response.Body, want)
	}
	return err
}

// await repeats a call until it succeeds.
func await(t *testing.T, host, path, body, want string) {
	t.Helper()
	eventually.NoError(t, patience, func() error { return call(newClient(), host, path, body, want) })
}

// A customer orders hats from the shop on port 3500 of its client's 127.0.0.1, and expects a receipt for each acknowledged order.
type customer struct {
	t      *testing.T
	client *http.Client
	// counts has the number of hats in each order. The index is in the order's ID.
	counts []int
}

func (c *customer) await(path, body, want string) {
	c.t.Helper()
	eventually.NoError(c.t, patience, func() error { return call(c.client, "127.0.0.1", path, body, want) })
}

func (c *customer) order(count int, query string) (id string) {
	c.t.Helper()
	id = fmt.Sprint("order-", len(c.counts))
	c.await("publish/pubsub/web-orders"+query, fmt.Sprintf(`{"id": %q, "item": "hat", "count": %d}`, id, count), "")
	c.counts = append(c.counts, count)
	return id
}

// orderMany returns when a workflow waits for its approval.
func (c *customer) orderMany() (approve func()) {
	c.t.Helper()
	id := c.order(50, "")
	c.await("workflows/dapr/"+id, "", "needs the event approval")
	return func() {
		c.await("publish/pubsub/web-orders", fmt.Sprintf(`{"id": %q, "approved": true}`, id), "")
	}
}

func (c *customer) awaitReceipts(from int) {
	c.t.Helper()
	for i := from; i < len(c.counts); i++ {
		c.await(fmt.Sprint("invoke/payment/method/receipts/order-", i), "", fmt.Sprintf(`"total": %d,`, 15*c.counts[i]))
	}
}

// survives causes a fault while orders are in the store, the scheduler, the broker and the apps.
func (c *customer) survives(name string, fault func()) {
	c.t.Helper()
	c.t.Log(time.Now().Format(time.TimeOnly), name)
	from := len(c.counts)
	approve := c.orderMany()
	c.order(1, "?metadata.deliverAfter=2s")
	for count := range 8 {
		c.order(count+2, "")
	}
	fault()
	approve()
	c.awaitReceipts(from)
}
