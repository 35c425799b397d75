package rabbitmq

import (
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"
)

// maxReturns is how many returned messages a channel buffers. The client stops reading while the buffer is full, and each
// held event can add one.
const maxReturns = 2000

// returns counts the mandatory messages of a channel that have reached no queue. A return comes before its confirmation.
type returns struct {
	returned chan amqp.Return

	mu     sync.Mutex
	counts map[route]int
}

type route struct{ exchange, key string }

func (c channel) watchReturns() *returns {
	return &returns{returned: c.NotifyReturn(make(chan amqp.Return, maxReturns)), counts: make(map[route]int)}
}

// count returns how many messages for the exchange and the routing key the server has returned so far.
func (r *returns) count(exchange, key string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	for range len(r.returned) {
		m := <-r.returned
		r.counts[route{m.Exchange, m.RoutingKey}]++
	}
	return r.counts[route{exchange, key}]
}
