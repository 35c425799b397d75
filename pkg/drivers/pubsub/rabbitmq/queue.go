package rabbitmq

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	contrib "github.com/dapr/components-contrib/pubsub"
	kitstrings "github.com/dapr/kit/strings"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// maxName is the length limit of names in bytes. The client cuts longer ones.
const maxName = 255

const (
	// unusedFor is how long a queue has no consumer before deletedWhenUnused takes effect.
	unusedFor = time.Minute
	// bindInterval is how often a session makes sure that its queue gets the events of its topic.
	bindInterval = 10 * time.Second
)

const maxPriorityArg = "x-max-priority"

// builtIn are the exchanges that a server has by itself.
var builtIn = []string{"amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.rabbitmq.event", "amq.rabbitmq.log", "amq.rabbitmq.trace", "amq.topic"}

func (d *driver) checkTopic(topic string, _ bool) error {
	switch {
	case len(topic) > maxName:
		return fmt.Errorf("a topic in RabbitMQ has at most %d bytes", maxName)
	case strings.ContainsFunc(topic, unicode.IsControl):
		return errors.New("a topic in RabbitMQ must not contain control characters")
	case strings.HasPrefix(topic, "amq.") && !slices.Contains(builtIn, topic):
		return errors.New("a topic in RabbitMQ must not begin with amq., because such names are for the server itself")
	}
	return nil
}

// queueName returns the name that Dapr gives to the queue of a subscription, if the server can have that.
func (d *driver) queueName(req contrib.SubscribeRequest) string {
	name := cmp.Or(req.Metadata["queueName"], d.ConsumerID+"-"+req.Topic)
	limit := maxName
	if d.EnableDeadLetter {
		limit -= len("dlx-")
	}
	if len(name) > limit {
		return derive(name, "-")
	}
	return name
}

// derive returns a name that begins like the given one, for access rules, and that no topic has by chance.
func derive(name, infix string) string {
	const longest = 200
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s%s%x", strings.ToValidUTF8(name[:min(len(name), longest)], ""), infix, sum[:6])
}

func deadLetterExchange(queue string) string { return "dlx-" + queue }
func deadLetterQueue(queue string) string    { return "dlq-" + queue }

func singleConsumer(req contrib.SubscribeRequest) bool {
	return kitstrings.IsTruthy(req.Metadata["singleActiveConsumer"])
}

// queueType returns the kind of the subscription's queues.
func (d *driver) queueType(req contrib.SubscribeRequest) (string, error) {
	kind := cmp.Or(req.Metadata["queueType"], amqp.QueueTypeClassic)
	temporary := d.DeletedWhenUnused || !d.Durable
	switch {
	case kind != amqp.QueueTypeClassic && kind != amqp.QueueTypeQuorum:
		return "", fmt.Errorf("metadata queueType is %q: use classic or quorum", kind)
	case kind == amqp.QueueTypeQuorum && temporary && d.QueueDeclareMode == declareMode:
		return "", errors.New("a quorum queue is permanent: set deletedWhenUnused to false and durable to true in the component")
	}
	return kind, nil
}

func (d *driver) declareTopic(ctx context.Context, p *pool, topic string) error {
	if d.ExchangeDeclareMode == passiveMode {
		return p.once(ctx, func(c channel) error {
			return explainMissing(c.ExchangeDeclarePassive(topic, d.ExchangeKind, false, false, false, false, nil), "exchange", topic)
		})
	}
	err := p.declareExchange(ctx, d.log, topic, d.ExchangeKind, d.Durable, !d.permanenceChosen)
	if d.ExchangeKind == consistentHash && err != nil {
		return fmt.Errorf("declare the exchange %s, which needs the server's plugin rabbitmq_consistent_hash_exchange: %w", topic, err)
	}
	return err
}

// declareQueue declares the queue of a subscription. Its arguments match Dapr's, so that both can declare it.
func (s *session) declareQueue(ctx context.Context, req contrib.SubscribeRequest, kind string) error {
	if s.QueueDeclareMode == passiveMode {
		return s.findQueue(ctx, req)
	}
	if s.ExchangeKind == consistentHash {
		key := req.Metadata["routingKey"]
		if weight, err := strconv.Atoi(strings.TrimSpace(key)); err != nil || weight < 1 {
			return fmt.Errorf("metadata routingKey is %.40q, but with exchangeKind %s it is the weight of the queue: write one number from 1, such as 20", key, consistentHash)
		}
	}
	args, err := s.queueArgs(req, kind)
	if err != nil {
		return err
	}
	if err := s.declareTopic(ctx, s.receiving, s.topic); err != nil {
		return err
	}
	if s.EnableDeadLetter {
		args["x-dead-letter-exchange"] = deadLetterExchange(s.queue)
		if err := s.declareDeadLetters(ctx); err != nil {
			return err
		}
	}
	difference, err := s.declareOwn(ctx, s.queue, args)
	if err != nil {
		return err
	}
	warnOfQueue(s.log, s.queue, difference)
	s.queueDiffers = difference != nil
	return s.bind(req)
}

// queueArgs returns the arguments that the component and the subscription give to a queue.
func (s *session) queueArgs(req contrib.SubscribeRequest, kind string) (amqp.Table, error) {
	args := amqp.Table{amqp.QueueTypeArg: kind}
	s.limitLength(args)
	for setting, arg := range map[string]string{"maxLen": amqp.QueueMaxLenArg, "maxLenBytes": amqp.QueueMaxLenBytesArg, "maxPriority": maxPriorityArg} {
		given := req.Metadata[setting]
		if given == "" {
			continue
		}
		n, err := strconv.ParseInt(given, 10, 64)
		if err != nil || n < 0 {
			return nil, fmt.Errorf("metadata %s is %q: write a number", setting, given)
		}
		args[arg] = n
		if setting == "maxPriority" {
			args[arg] = uint8(min(n, math.MaxUint8))
		}
	}
	if singleConsumer(req) {
		args[amqp.SingleActiveConsumerArg] = true
	}
	return args, nil
}

// declareOwn declares a queue that the session consumes.
//
// The server would delete an auto-delete queue whenever it loses its last channel, such as after a consumer timeout, while
// the app runs. So with deletedWhenUnused, a new queue expires instead. One that exists as an auto-delete queue stays in use.
func (s *session) declareOwn(ctx context.Context, queue string, args amqp.Table) (difference, err error) {
	if s.QueueDeclareMode == passiveMode {
		return nil, s.channel.findQueue(queue)
	}
	asInDapr := queueForm{durable: s.Durable, autoDelete: s.DeletedWhenUnused, args: args}
	own := queueForm{durable: s.Durable, args: maps.Clone(args)}
	if s.DeletedWhenUnused {
		own.args[amqp.QueueTTLArg] = unusedFor.Milliseconds()
	}
	difference, err = s.receiving.declareQueue(ctx, queue, own)
	switch problem := cmp.Or(err, difference); {
	case problem == nil && args[amqp.QueueTypeArg] == amqp.QueueTypeClassic:
		s.interruptible = append(s.interruptible, queue)
	case s.DeletedWhenUnused && hasCode(problem, amqp.PreconditionFailed):
		return s.receiving.declareQueue(ctx, queue, own, asInDapr)
	}
	return difference, err
}

// keepBound binds the queue again from time to time, because the server tells no consumer that a binding or an
// exchange is gone. Without the exchange, the server closes the channel, and the next session declares it.
func (s *session) keepBound(ctx context.Context, req contrib.SubscribeRequest) {
	for backoff.Sleep(ctx, bindInterval) {
		if err := s.bind(req); err != nil {
			return
		}
	}
}

func (s *session) bind(req contrib.SubscribeRequest) error {
	s.requesting.Lock()
	defer s.requesting.Unlock()
	for key := range strings.SplitSeq(req.Metadata["routingKey"], ",") {
		key = strings.TrimSpace(key)
		if len(key) > maxName {
			return fmt.Errorf("a routingKey has at most %d bytes", maxName)
		}
		if err := s.channel.QueueBind(s.queue, key, s.topic, false, nil); err != nil {
			return err
		}
	}
	return nil
}

// declareDeadLetters declares where the server puts the events that are rejected, that expire, or for which the
// queue has no room. A dead-letter queue that the user has made in another way, such as a quorum queue, stays as it is.
func (s *session) declareDeadLetters(ctx context.Context) error {
	exchange := deadLetterExchange(s.queue)
	queue := deadLetterQueue(s.queue)
	if err := s.receiving.declareExchange(ctx, s.log, exchange, amqp.ExchangeFanout, true, !s.permanenceChosen); err != nil {
		return err
	}
	plain := queueForm{durable: true, autoDelete: s.DeletedWhenUnused, args: amqp.Table{}}
	s.limitLength(plain.args)
	asInDapr := plain
	asInDapr.args = maps.Clone(plain.args)
	asInDapr.args["x-queue-mode"] = "lazy" // RabbitMQ 4.3 has removed this argument
	if _, err := s.receiving.declareQueue(ctx, queue, asInDapr, plain); err != nil {
		return err
	}
	return s.channel.QueueBind(queue, "", exchange, false, nil)
}

func (d *driver) limitLength(args amqp.Table) {
	if d.MaxLen > 0 {
		args[amqp.QueueMaxLenArg] = d.MaxLen
	}
	if d.MaxLenBytes > 0 {
		args[amqp.QueueMaxLenBytesArg] = d.MaxLenBytes
	}
}
