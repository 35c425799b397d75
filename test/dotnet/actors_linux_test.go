package dotnet

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// cart is an actor of the app. Each method takes an item, which also names the gate at which a slow method waits.
type cart struct {
	t    *testing.T
	shop *run
	id   string
}

func (c cart) url(method string) string {
	return c.shop.api + "actors/Cart/" + c.id + "/method/" + method
}

func (c cart) call(method, item string) rig.Answer {
	return request(http.MethodPut, c.url(method), strconv.Quote(item))
}

// begin returns when a call waits at its gate. finish opens the gate, and returns the response.
func (c cart) begin(method, item string) (finish func() rig.Answer) {
	response := make(chan rig.Answer, 1)
	go func() { response <- c.call(method, item) }()
	c.shop.awaitLine(c.t, "waiting at "+c.id+"-"+item)
	return func() rig.Answer {
		c.open(item)
		return <-response
	}
}

// abandon makes a call, and disconnects when it waits at its gate.
func (c cart) abandon(method, item string) {
	ctx, disconnect := context.WithCancel(c.t.Context())
	defer disconnect()
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, c.url(method), strings.NewReader(strconv.Quote(item)))
	require.NoError(c.t, err)
	go http.DefaultClient.Do(r)
	c.shop.awaitLine(c.t, "waiting at "+c.id+"-"+item)
}

func (c cart) open(item string) {
	request(http.MethodPost, c.shop.api+"invoke/shop/method/gates/"+c.id+"-"+item, "").Is(c.t, http.StatusOK, "")
}

// stored returns the items in the state store.
func (c cart) stored() string {
	return request(http.MethodGet, c.shop.api+"actors/Cart/"+c.id+"/state/items", "").Body
}

func TestActors(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	shop := m.runShop(t)
	story := func(name, id string, f func(cart)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(cart{t, shop, id})
		})
	}

	story("a reminder fires", "ann", func(c cart) {
		c.call("AddLater", "tea").Is(c.t, http.StatusOK, "[]")
		eventually.True(c.t, func() bool { return c.stored() == `["tea"]` }, "the reminder has saved its item")
	})

	story("calls for which no turn waits are no cycle", "bob", func(c cart) {
		finish := c.begin("Checkout", "all")
		assert.Contains(c.t, shop.awaitLine(c.t, "the task of bob"), "[dapr-turn=")
		assert.NotContains(c.t, shop.awaitLine(c.t, "the subscriber of bob"), "dapr-turn")
		assert.NotContains(c.t, shop.awaitLine(c.t, "the activity of bob"), "dapr-turn")
		report := m.awaitOutput(c.t, "The actor type Cart of shop keeps 3 calls waiting for a turn", "doctor")
		assert.Contains(c.t, report, "Cart/bob -> Cart/bob")

		finish().Is(c.t, http.StatusOK, "[]")
		items := strings.Split(strings.Trim(c.call("List", "").Body, "[]"), ",")
		assert.ElementsMatch(c.t, []string{`"task"`, `"subscriber"`, `"activity"`}, items)
	})

	story("the token of an aborted method fires", "cem", func(c cart) {
		c.abandon("AddUnlessCancelled", "tea")
		shop.awaitLine(c.t, "cem-tea has failed: A task was canceled")
		c.call("Add", "milk").Is(c.t, http.StatusOK, `["milk"]`)
	})

	story("an aborted method saves if no turn has followed", "dan", func(c cart) {
		c.abandon("AddSlowly", "tea")
		shop.awaitLine(c.t, "dan-tea is cancelled")
		c.open("tea")
		require.Contains(c.t, shop.awaitLine(c.t, "dan-tea has "), "has ended")
		c.call("Add", "milk").Is(c.t, http.StatusOK, `["tea","milk"]`)
	})

	story("an aborted method does not disturb the next turn", "eva", func(c cart) {
		c.abandon("AddSlowly", "tea")
		finish := c.begin("AddSlowly", "milk")
		c.open("tea")
		assert.Contains(c.t, shop.awaitLine(c.t, "eva-tea has "), "it could overwrite later state")
		finish().Is(c.t, http.StatusOK, `["milk"]`)
		assert.Equal(c.t, `["milk"]`, c.stored())
	})

	story("an aborted method saves while the next call waits for its lock", "locked", func(c cart) {
		c.abandon("AddSlowly", "tea")
		next := make(chan rig.Answer, 1)
		go func() { next <- c.call("Add", "milk") }()
		shop.awaitLine(c.t, "a deactivation needs the lock of locked")
		c.open("tea")
		(<-next).Is(c.t, http.StatusOK, `["tea","milk"]`)
	})

	story("an exception is shown as text", "fay", func(c cart) {
		// The serializer chooses its record by the length and the script of a text.
		for _, message := range []string{strings.Repeat("long ", 99) + "end", "在庫がありません", "out of stock"} {
			output := m.dapr(c.t, 1, "actor", "invoke", "Cart", c.id, "Throw", "--data", strconv.Quote(message))
			assert.Contains(c.t, output, "System.InvalidOperationException: "+message)
		}
		m.awaitOutput(c.t, "the method Throw: System.InvalidOperationException: out of stock", "doctor")
	})
}
