package rabbitmq

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	contrib "github.com/dapr/components-contrib/pubsub"
	kitstrings "github.com/dapr/kit/strings"
	amqp "github.com/rabbitmq/amqp091-go"
)

// maxName is the length limit of names in bytes. The client cuts longer ones.
const maxName = 255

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

// queueType returns the arguments that choose the kind of queue.
func queueType(req contrib.SubscribeRequest) (amqp.Table, error) {
	kind := cmp.Or(req.Metadata["queueType"], amqp.QueueTypeClassic)
	if kind != amqp.QueueTypeClassic && kind != amqp.QueueTypeQuorum {
		return nil, fmt.Errorf("metadata queueType is %q: use classic or quorum", kind)
	}
	return amqp.Table{amqp.QueueTypeArg: kind}, nil
}

// declareQueue declares the queue of a subscription. The server refuses an existing queue unless it gets the same
// arguments, so they are those of Dapr.
func (d *driver) declareQueue(channel *amqp.Channel, req contrib.SubscribeRequest, name string) error {
	args, err := queueType(req)
	if err != nil {
		return err
	}
	d.limitLength(args)
	for setting, arg := range map[string]string{"maxLen": amqp.QueueMaxLenArg, "maxLenBytes": amqp.QueueMaxLenBytesArg, "maxPriority": "x-max-priority"} {
		given := req.Metadata[setting]
		if given == "" {
			continue
		}
		n, err := strconv.ParseInt(given, 10, 64)
		if err != nil || n < 0 {
			return fmt.Errorf("metadata %s is %q: write a number", setting, given)
		}
		args[arg] = n
		if setting == "maxPriority" {
			args[arg] = uint8(min(n, math.MaxUint8))
		}
	}
	if kitstrings.IsTruthy(req.Metadata["singleActiveConsumer"]) {
		args[amqp.SingleActiveConsumerArg] = true
	}
	if err := d.declare(channel, req.Topic); err != nil {
		return err
	}
	if d.EnableDeadLetter {
		args["x-dead-letter-exchange"] = "dlx-" + name
		if err := d.declareDeadLetters(channel, name); err != nil {
			return err
		}
	}
	if _, err := channel.QueueDeclare(name, d.Durable, d.DeletedWhenUnused, false, false, args); err != nil {
		return err
	}
	for key := range strings.SplitSeq(req.Metadata["routingKey"], ",") {
		if len(key) > maxName {
			return fmt.Errorf("a routingKey has at most %d bytes", maxName)
		}
		if err := channel.QueueBind(name, key, req.Topic, false, nil); err != nil {
			return err
		}
	}
	return nil
}

// declareDeadLetters declares where the server puts the events that expire, or for which the queue has no room.
func (d *driver) declareDeadLetters(channel *amqp.Channel, queue string) error {
	if err := channel.ExchangeDeclare("dlx-"+queue, amqp.ExchangeFanout, true, d.DeletedWhenUnused, false, false, nil); err != nil {
		return err
	}
	args := amqp.Table{"x-queue-mode": "lazy"}
	d.limitLength(args)
	if _, err := channel.QueueDeclare("dlq-"+queue, true, d.DeletedWhenUnused, false, false, args); err != nil {
		return err
	}
	return channel.QueueBind("dlq-"+queue, "", "dlx-"+queue, false, nil)
}

func (d *driver) limitLength(args amqp.Table) {
	if d.MaxLen > 0 {
		args[amqp.QueueMaxLenArg] = d.MaxLen
	}
	if d.MaxLenBytes > 0 {
		args[amqp.QueueMaxLenBytesArg] = d.MaxLenBytes
	}
}
