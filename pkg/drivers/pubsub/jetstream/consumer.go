package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// This file creates consumers, and applies changed settings to existing ones. It never replaces a consumer, because
// only the consumer knows which events the app has handled.

// pullConsumer returns the app's consumer of a topic.
func (d *driver) pullConsumer(ctx context.Context, stream, topic string) (jetstream.Consumer, error) {
	name, consumer, err := d.findConsumer(ctx, stream, d.app, topic)
	if err != nil {
		return nil, err
	}
	config := d.settings.consumer(topic)
	config.Description = d.app
	config.Durable = name
	if d.isLocal && d.isTemporary { // otherwise the broker would keep events for it for ever
		config.InactiveThreshold = topicapi.AbandonedAfter
	}
	if d.settings.AckWait == 0 && name == firstConsumerName(d.app, topic) {
		config.AckWait = sharedAckWait
	}
	if consumer == nil {
		return d.js.CreateOrUpdateConsumer(ctx, stream, config)
	}
	if err := d.keepFixed(&config, consumer.CachedInfo()); err != nil {
		return nil, err
	}
	updated, err := d.js.CreateOrUpdateConsumer(ctx, stream, config)
	if d.warnIfRefused(consumer.CachedInfo(), err) {
		return consumer, nil
	}
	return updated, err
}

func (s *settings) consumer(topic string) jetstream.ConsumerConfig {
	config := jetstream.ConsumerConfig{
		FilterSubject: topic, DeliverPolicy: deliverPolicies[s.DeliverPolicy], OptStartSeq: s.StartSequence, OptStartTime: s.start(),
		AckPolicy: ackPolicies[s.AckPolicy], AckWait: cmp.Or(s.AckWait, standardAckWait), BackOff: s.BackOff, MaxDeliver: s.MaxDeliver,
		// A failed event counts towards this limit until it succeeds. -1 means none.
		MaxAckPending: cmp.Or(s.MaxAckPending, -1), Replicas: s.Replicas, MemoryStorage: s.MemoryStorage,
	}
	if config.AckPolicy == jetstream.AckAllPolicy {
		config.MaxAckPending = 1 // the response to a later event would acknowledge a failed one
	}
	return config
}

// findConsumer returns the name of the app's consumer, and the consumer if it exists. One that the first release has
// made stays in use, because it has the app's position.
func (d *driver) findConsumer(ctx context.Context, stream, app, topic string) (string, jetstream.Consumer, error) {
	current := consumerName(app, topic)
	for _, name := range []string{current, firstConsumerName(app, topic)} {
		if name == "" {
			continue
		}
		consumer, err := d.js.Consumer(ctx, stream, name)
		switch {
		case err == nil && consumer.CachedInfo().Config.FilterSubject == topic:
			return name, consumer, nil
		case err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound):
			return "", nil, fmt.Errorf("look for the consumer %s: %w", name, err)
		}
	}
	return current, nil, nil
}

// updatePushConsumer returns the consumer with the durableName, or nil if there is none. The user may have created it, so
// it keeps each value that the component does not set.
func (d *driver) updatePushConsumer(ctx context.Context, stream, topic string) (*jetstream.ConsumerInfo, error) {
	s := &d.settings
	if s.DurableName == "" {
		return nil, nil
	}
	consumer, err := d.js.PushConsumer(ctx, stream, s.DurableName)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look for the consumer %s: %w", s.DurableName, err)
	}
	existing := consumer.CachedInfo()
	if filter := existing.Config.FilterSubject; filter != "" && filter != topic {
		return nil, fmt.Errorf("the consumer %s is for the topic %s: give each topic a component with its own durableName, or remove that setting", existing.Name, filter)
	}
	config := existing.Config
	config.AckPolicy = ackPolicies[s.AckPolicy]
	config.DeliverGroup = s.QueueGroupName
	config.AckWait = cmp.Or(s.AckWait, config.AckWait)
	config.MaxDeliver = cmp.Or(s.MaxDeliver, config.MaxDeliver)
	config.MaxAckPending = cmp.Or(s.MaxAckPending, config.MaxAckPending)
	config.Replicas = cmp.Or(s.Replicas, config.Replicas)
	config.RateLimit = cmp.Or(s.RateLimit, config.RateLimit)
	config.IdleHeartbeat = cmp.Or(s.Heartbeat, config.IdleHeartbeat)
	config.FlowControl = s.FlowControl || config.FlowControl
	config.MemoryStorage = s.MemoryStorage || config.MemoryStorage
	if len(s.BackOff) > 0 {
		config.BackOff = s.BackOff
	}
	if err := d.keepFixed(&config, existing); err != nil {
		return nil, err
	}
	if reflect.DeepEqual(config, existing.Config) { // the account may lack the right to update it
		return existing, nil
	}
	updated, err := d.js.UpdatePushConsumer(ctx, stream, config)
	if d.warnIfRefused(existing, err) {
		return existing, nil
	}
	if err != nil {
		return nil, fmt.Errorf("update the consumer %s: %w", existing.Name, err)
	}
	return updated.CachedInfo(), nil
}

// keepFixed gives config the values that an existing consumer cannot change, and logs the settings that lose their effect.
// It fails if that would lose events, which then wait in the stream.
func (d *driver) keepFixed(config *jetstream.ConsumerConfig, existing *jetstream.ConsumerInfo) error {
	s, fixed := &d.settings, &existing.Config
	switch {
	case fixed.AckPolicy == jetstream.AckNonePolicy && config.AckPolicy != jetstream.AckNonePolicy:
		return fmt.Errorf("the consumer %s has the ackPolicy none, which loses events and cannot be changed: set ackPolicy to none, or delete "+
			"the consumer after you set deliverPolicy to sequence and startSequence to %d", existing.Name, existing.Delivered.Stream+1)
	case fixed.AckPolicy == jetstream.AckAllPolicy && config.AckPolicy == jetstream.AckExplicitPolicy:
		config.MaxAckPending = 1 // the response to a later event would acknowledge a failed one
	}
	var kept []string
	note := func(setting string, differs bool) {
		if differs {
			kept = append(kept, setting)
		}
	}
	note("deliverPolicy", s.DeliverPolicy != "" && deliverPolicies[s.DeliverPolicy] != fixed.DeliverPolicy)
	note("startSequence", s.StartSequence != 0 && s.StartSequence != fixed.OptStartSeq)
	note("startTime", s.StartTime != 0 && (fixed.OptStartTime == nil || s.StartTime != fixed.OptStartTime.Unix()))
	note("ackPolicy", config.AckPolicy != fixed.AckPolicy)
	note("memoryStorage", config.MemoryStorage != fixed.MemoryStorage)
	note("queueGroupName", config.DeliverGroup != fixed.DeliverGroup)
	note("heartbeat", config.IdleHeartbeat != fixed.IdleHeartbeat)
	note("flowControl", config.FlowControl != fixed.FlowControl)
	if len(kept) > 0 {
		d.log.Warnf("these settings apply only to a new consumer, so the consumer %s of the stream %s continues with its earlier values: %s",
			existing.Name, existing.Stream, strings.Join(kept, ", "))
	}
	config.DeliverPolicy = fixed.DeliverPolicy
	config.OptStartSeq = fixed.OptStartSeq
	config.OptStartTime = fixed.OptStartTime
	config.AckPolicy = fixed.AckPolicy
	config.MemoryStorage = fixed.MemoryStorage
	config.DeliverGroup = fixed.DeliverGroup
	config.IdleHeartbeat = fixed.IdleHeartbeat
	config.FlowControl = fixed.FlowControl
	config.ReplayPolicy = fixed.ReplayPolicy
	config.MaxWaiting = fixed.MaxWaiting
	return nil
}

// warnIfRefused reports whether the error of an update says that the server cannot change a value. Which ones those are
// depends on its version.
func (d *driver) warnIfRefused(existing *jetstream.ConsumerInfo, err error) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	if !ok || refusal.ErrorCode != jetstream.JSErrCodeConsumerCreate {
		return false
	}
	d.log.Warnf("the server refuses to update the consumer %s of the stream %s, which continues with all its earlier settings: %s",
		existing.Name, existing.Stream, refusal.Description)
	return true
}
