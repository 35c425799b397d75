package local

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// handleDeleteTopics serves deleteTopics, for "dapr reset".
func (b *broker) handleDeleteTopics(w http.ResponseWriter, r *http.Request) {
	if err := b.deleteTopics(r.Context(), r.PathValue("prefix")); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// deleteTopics removes the messages and the consumers of the topics whose names begin with start. A wildcard cannot
// select them, because a namespace is put before a topic without a dot.
func (b *broker) deleteTopics(ctx context.Context, start string) error {
	b.mu.Lock() // the server removes files of messages
	defer b.mu.Unlock()
	return b.manage(ctx, func(ctx context.Context, js jetstream.JetStream) error {
		stream, err := js.Stream(ctx, streamName)
		if err != nil {
			return err
		}
		if err := deleteConsumers(ctx, stream, start); err != nil {
			return err
		}
		info, err := stream.Info(ctx, jetstream.WithSubjectFilter(">"))
		if err != nil {
			return err
		}
		for topic := range info.State.Subjects {
			if !strings.HasPrefix(topic, start) {
				continue
			}
			if err := stream.Purge(ctx, jetstream.WithPurgeSubject(topic)); err != nil {
				return fmt.Errorf("empty the topic %s: %w", topic, err)
			}
		}
		return nil
	})
}

func deleteConsumers(ctx context.Context, stream jetstream.Stream, start string) error {
	consumers, err := listConsumers(ctx, stream)
	if err != nil {
		return err
	}
	for _, consumer := range consumers {
		if !strings.HasPrefix(consumer.Config.FilterSubject, start) {
			continue
		}
		if err := stream.DeleteConsumer(ctx, consumer.Name); err != nil {
			return fmt.Errorf("delete the consumer %s: %w", consumer.Name, err)
		}
	}
	return nil
}
