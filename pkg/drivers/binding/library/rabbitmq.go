package library

import (
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
)

// NewRabbitMQ returns the driver of bindings.rabbitmq. It is the same as [rabbitmq.NewBinding].
func NewRabbitMQ(l logger.Logger) bindings.InputOutputBinding { return rabbitmq.NewBinding(l) }
