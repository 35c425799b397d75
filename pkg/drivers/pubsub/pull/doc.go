// Package pull has what the drivers of brokers need to let the sidecar pull events: a queue of delayed redeliveries, and
// the handler-based Subscribe of components-contrib.
package pull
