package driverreport

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/dapr/kit/logger"
)

// This file tells a block when a driver of the component library cannot receive events.
//
// These drivers receive in the background, and their log is the only sign of a failure. Some then stop for good, and
// none creates a lost queue or subscription again. So this package knows their lines, for the version in go.mod.

// line is a line with which a driver says that it cannot receive.
type line struct {
	// start begins its format.
	start string
	// restartOn is a part of the line after which only a new subscription helps. It may be empty.
	restartOn string
	// namesEntity says that the first argument is "topic NAME" or "queue NAME". Other lines concern all topics.
	namesEntity bool
	// harmless is a part of the line that makes it no failure. It may be empty.
	harmless string
}

var lines = []line{
	// SQS
	{start: "error consuming from queue arn", restartOn: "NonExistentQueue"},
	{start: "failed to get queue url"},
	{start: "Unable to receive message from queue"},
	// Service Bus, whose idle sessions end with errors
	{start: "Error reading from %s", restartOn: "amqp:not-found", namesEntity: true, harmless: context.DeadlineExceeded.Error()},
	{start: "Failed to connect to Azure Service Bus", restartOn: "amqp:not-found", namesEntity: true, harmless: "no sessions available"},
	// Event Hubs
	{start: "error trying to establish a connection"},
	{start: "Error from event processor"},
	// Azure Storage queues
	{start: "error from c:", harmless: ErrEvent.Error()},
	// Google's Pub/Sub
	{start: "Connection to subscription %s closed with error", restartOn: "closed with error"},
	{start: "error receiving messages", restartOn: "error receiving messages"},
}

// ErrEvent marks the failure of one event, for a driver that logs it in the same way as an error of its server.
var ErrEvent = errors.New("event failed")

// ReceiveLog is the log of one driver. It is safe for concurrent use.
type ReceiveLog struct {
	logger.Logger
	// followers has each *follower as a key.
	followers sync.Map
}

type follower struct {
	topic string
	fail  func(err error, restart bool)
}

// NewReceiveLog returns a log that writes to l.
func NewReceiveLog(l logger.Logger) *ReceiveLog { return &ReceiveLog{Logger: l} }

// Follow passes the driver's failures to the subscription of ctx, until that ends. A binding has no topic.
func (l *ReceiveLog) Follow(ctx context.Context, topic string) {
	f := &follower{topic: topic, fail: func(err error, restart bool) {
		if restart {
			Restart(ctx, err)
		} else {
			Mention(ctx, err)
		}
	}}
	l.followers.Store(f, nil)
	context.AfterFunc(ctx, func() { l.followers.Delete(f) })
}

// Errorf implements logger.Logger.
func (l *ReceiveLog) Errorf(format string, args ...any) {
	l.Logger.Errorf(format, args...)
	l.examine(format, args)
}

// Warnf implements logger.Logger.
func (l *ReceiveLog) Warnf(format string, args ...any) {
	l.Logger.Warnf(format, args...)
	l.examine(format, args)
}

func (l *ReceiveLog) examine(format string, args []any) {
	i := slices.IndexFunc(lines, func(known line) bool { return strings.HasPrefix(format, known.start) })
	if i < 0 {
		return
	}
	known := lines[i]
	text := fmt.Sprintf(format, args...)
	has := func(part string) bool { return part != "" && strings.Contains(text, part) }
	if has(known.harmless) || has(context.Canceled.Error()) {
		return
	}
	var topic string
	if known.namesEntity && len(args) > 0 {
		_, topic, _ = strings.Cut(fmt.Sprint(args[0]), " ")
	}
	for key := range l.followers.Range {
		f := key.(*follower)
		if topic == "" || f.topic == "" || f.topic == topic {
			f.fail(errors.New(text), has(known.restartOn))
		}
	}
}
