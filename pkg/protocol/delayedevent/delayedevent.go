// Package delayedevent keeps the events that an app has published for later. Each is a reminder in the scheduler: its actor
// type is a reserved one of the app, its actor is the component with the topic, and its name is the event's key. So the
// job API does not reach it, and only sidecars that know this package receive it.
package delayedevent

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	// version numbers the storage format: a line of JSON, and then the message.
	version = 1
	// maxName is the length up to which a key is readable in the name of its reminder.
	maxName = 64
)

// Event is a message as its broker will get it.
type Event struct {
	PubSub string `json:"pubsub"`
	Topic  string `json:"topic"`
	// Key is unique for the app, the component and the topic.
	Key         string            `json:"key"`
	Due         time.Time         `json:"due"`
	ContentType string            `json:"contentType,omitempty"`
	Metadata    map[string]string `json:"metadata,omitempty"`
	// Unchecked says that the topic's name and scopes were not checked when the event was stored.
	Unchecked bool   `json:"unchecked,omitempty"`
	Data      []byte `json:"-"`
}

type header struct {
	Version int `json:"version"`
	*Event
}

func (e *Event) encode() (*anypb.Any, error) {
	line, err := json.Marshal(header{version, e})
	return &anypb.Any{Value: append(append(line, '\n'), e.Data...)}, err
}

// Decode returns the event in the data of a reminder, with which it shares its Data.
func Decode(data *anypb.Any) (*Event, error) {
	line, message, complete := bytes.Cut(data.GetValue(), []byte("\n"))
	h := header{Event: &Event{Data: message}}
	err := json.Unmarshal(line, &h)
	switch {
	case h.Version > version:
		return nil, fmt.Errorf("the delayed event has the format %d of a later release: upgrade this program", h.Version)
	case err != nil, !complete, h.Version != version:
		return nil, errors.New(`the delayed event is damaged: remove it with "dapr scheduler delete"`)
	}
	return h.Event, nil
}

// ActorType returns the type of the reminders that are the delayed events of an app.
func ActorType(namespace, appID string) string {
	return reservedactor.Type(namespace, appID, reservedactor.Delayed)
}

// AppOf returns the app that has published the event with a key. ok is false for other jobs and reminders.
func AppOf(key schedulerapi.Key) (appID string, ok bool) {
	appID, kind, _ := reservedactor.Split(key.Namespace, key.ActorType)
	return appID, kind == reservedactor.Delayed
}

// Is reports whether a key identifies a delayed event.
func Is(key schedulerapi.Key) bool {
	_, ok := AppOf(key)
	return ok
}

// TopicOf returns the component and the topic in the actor id of a delayed event.
func TopicOf(actorID string) (pubsub, topic string) {
	pubsub, topic, _ = strings.Cut(actorID, "/")
	pubsub, _ = url.PathUnescape(pubsub) // actorID has escaped them
	topic, _ = url.PathUnescape(topic)
	return pubsub, topic
}

func actorID(pubsub, topic string) string { return escape(pubsub) + "/" + escape(topic) }

// nameOf returns a valid name of a reminder, which differs for all keys.
func nameOf(key string) string {
	name := escape(key)
	if len(name) > maxName || schedulerapi.ValidateName(name) != nil {
		return fmt.Sprintf("%%%%%.24x", sha256.Sum256([]byte(key))) // escape never returns two percent signs in a row
	}
	return name
}

// escape encodes only the characters that the scheduler refuses or escapes, because its keys are short.
func escape(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsControl(r) || strings.ContainsRune(`%/\#?|`, r) {
			b.WriteString(url.QueryEscape(string(r)))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
