package rabbitmq

import (
	"context"
	"fmt"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

// These are the values of exchangeDeclareMode and queueDeclareMode. In the passive mode, somebody else owns the exchanges or
// the queues, and the driver only checks that they exist.
const (
	declareMode = "declare"
	passiveMode = "passive"
)

// given returns those of the names that have a value other than false.
func given(settings map[string]string, names ...string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		value := broker.Setting(settings, name)
		return value == "" || strings.EqualFold(value, "false")
	})
}

// warnOfIgnored logs the settings that describe a queue which the driver does not declare.
func (d *driver) warnOfIgnored(owner string, names []string) {
	if len(names) > 0 {
		d.log.Warnf("with queueDeclareMode passive, these settings of %s have no effect, so the owner of the queue must apply them: %s", owner, strings.Join(names, ", "))
	}
}

// findQueue checks that the queue of a subscription exists. Its bindings belong to its owner too.
func (s *session) findQueue(ctx context.Context, req contrib.SubscribeRequest) error {
	if err := s.declareTopic(ctx, s.receiving, s.topic); err != nil {
		return err
	}
	if err := s.channel.findQueue(s.queue); err != nil {
		return err
	}
	s.warnOfIgnored("the subscription to "+s.topic, given(req.Metadata, "maxLen", "maxLenBytes", "maxPriority", "queueType", "routingKey"))
	return nil
}

func (c channel) findQueue(name string) error {
	_, err := c.QueueDeclarePassive(name, false, false, false, false, nil)
	return explainMissing(err, "queue", name)
}

// explainMissing adds the remedy to the error of a passive declaration. kind is "exchange" or "queue".
func explainMissing(err error, kind, name string) error {
	if hasCode(err, amqp.NotFound) {
		return fmt.Errorf("the %s %s does not exist, and %[1]sDeclareMode is passive: create it, or use the mode declare: %[3]w", kind, name, err)
	}
	return err
}
