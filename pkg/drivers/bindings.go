package drivers

import (
	"log/slog"

	kitlogger "github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/binding/cronjob"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/kubernetes"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/localstorage"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/redis"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/smtp"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/webservice"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

func init() {
	r := &binding.Drivers
	r.Register("bindings.cron", LibraryBinding(cronjob.NewDriver))
	r.Register("bindings.http", LibraryBinding(webservice.New))
	r.Register("bindings.kubernetes", LibraryBinding(kubernetes.New))
	r.Register("bindings.localstorage", LibraryBinding(localstorage.New))
	r.Register("bindings.redis", LibraryBinding(redis.New))
	r.Register("bindings.smtp", LibraryBinding(smtp.New))
	r.ObeyContext("bindings.http", "bindings.redis")
}

// LibraryBinding is Library for a constructor that returns an input or an output
// binding.
func LibraryBinding[T binding.Driver](newDriver func(kitlogger.Logger) T) component.Factory[binding.Driver] {
	driver := Library(newDriver)
	return func(l *slog.Logger) binding.Driver { return driver(l) }
}
