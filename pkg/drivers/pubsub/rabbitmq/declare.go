package rabbitmq

import (
	"cmp"
	"context"
	"slices"

	"github.com/dapr/kit/logger"
	amqp "github.com/rabbitmq/amqp091-go"
)

// The server cannot change a queue or an exchange, and refuses a declaration that differs from the existing one. Deleting
// that would lose its events or its bindings, so it stays in use.

// queueForm is a way to declare a queue.
type queueForm struct {
	durable, autoDelete, exclusive bool
	args                           amqp.Table
}

// declareQueue declares a queue in the first of the forms that the server accepts. If the queue exists in none of them,
// difference is what the server has said about the first, and the caller can use the queue as it is.
func (p *pool) declareQueue(ctx context.Context, name string, forms ...queueForm) (difference, err error) {
	// Since 4.3, the server by default refuses to create a queue that is neither durable nor exclusive, and closes the
	// whole connection. Older servers still get that form, because other clients may declare the same queue.
	if transient := !forms[0].durable && !forms[0].exclusive; transient {
		p = newPool(p.server)
		defer p.close()
		forms = orDurable(forms)
	}
	for _, f := range forms {
		err = p.once(ctx, func(c channel) error {
			_, err := c.QueueDeclare(name, f.durable, f.autoDelete, f.exclusive, false, f.args)
			return err
		})
		switch {
		case hasCode(err, amqp.PreconditionFailed):
			difference = cmp.Or(difference, err)
		case hasCode(err, amqp.InternalError) && !f.durable && !f.exclusive:
		default:
			return nil, err
		}
	}
	err = p.once(ctx, func(c channel) error { return c.findQueue(name) })
	if hasCode(err, amqp.NotFound) { // the arguments are invalid
		return nil, difference
	}
	if err != nil {
		return nil, err
	}
	return difference, nil
}

// orDurable returns each form, followed by its durable variant.
func orDurable(forms []queueForm) (all []queueForm) {
	for _, f := range forms {
		durable := f
		durable.durable = true
		all = append(all, f, durable)
	}
	return all
}

// warnOfQueue logs the difference that declareQueue has returned, if any.
func warnOfQueue(log logger.Logger, name string, difference error) {
	if difference != nil {
		log.Warnf("the queue %s continues with its earlier settings, because RabbitMQ cannot change them; to apply the new ones, delete it when it is empty: %v", name, difference)
	}
}

// declareExchange declares an exchange. An existing one may have another lifetime. It must be of the same kind, because
// other events would reach its queues.
func (p *pool) declareExchange(ctx context.Context, log logger.Logger, name, kind string, durable, autoDelete bool) error {
	declare := func(durable, autoDelete bool) error {
		return p.once(ctx, func(c channel) error { return c.ExchangeDeclare(name, kind, durable, autoDelete, false, false, nil) })
	}
	refusal := declare(durable, autoDelete)
	if !hasCode(refusal, amqp.PreconditionFailed) {
		return refusal
	}
	others := [][2]bool{{durable, !autoDelete}, {!durable, autoDelete}, {!durable, !autoDelete}}
	if !slices.ContainsFunc(others, func(other [2]bool) bool { return declare(other[0], other[1]) == nil }) {
		return refusal
	}
	log.Warnf("the exchange %s continues with its earlier values of durable and deletedWhenUnused, because RabbitMQ cannot change them: %v", name, refusal)
	return nil
}

// once makes a request on a channel of its own, because the server closes the channel if it refuses.
func (p *pool) once(ctx context.Context, request func(channel) error) error {
	c, err := p.channel(ctx)
	if err != nil {
		return err
	}
	defer c.release()
	return request(c)
}
