package sidecarapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/protocol/actorexception"
)

// Actors is what one sidecar hosts.
type Actors struct {
	// Types has the hosted types that were asked for, with the number of their active actors.
	Types []struct {
		Type  string `json:"type"`
		Count int    `json:"count"`
	} `json:"types"`
	Active []ActiveActor `json:"actors"`
}

// ActiveActor is an actor in the memory of a sidecar.
type ActiveActor struct {
	Type string `json:"type"`
	ID   string `json:"id"`
	// Pending counts the calls that wait for their turn.
	Pending     int     `json:"pending"`
	IdleSeconds float64 `json:"idleSeconds"`
	Timers      int     `json:"timers"`
}

// ActorValue is one key of an actor's state. It has a Value if that is JSON, else Binary.
type ActorValue struct {
	Key     string          `json:"key"`
	Value   json.RawMessage `json:"value,omitempty"`
	Binary  []byte          `json:"valueBase64,omitempty"`
	Expires string          `json:"expires,omitempty"`
}

// Reminder is a reminder as it was registered.
type Reminder struct {
	ActorType string          `json:"actorType"`
	ActorID   string          `json:"actorID"`
	Name      string          `json:"name"`
	DueTime   string          `json:"dueTime,omitempty"`
	Period    string          `json:"period,omitempty"`
	TTL       string          `json:"ttl,omitempty"`
	Data      json.RawMessage `json:"data,omitempty"`
}

// Actors returns the hosted types, and at most limit active actors of one type, or of all if actorType is "".
func (c Client) Actors(ctx context.Context, actorType string, limit int) (Actors, error) {
	query := url.Values{"limit": {strconv.Itoa(limit)}}
	if actorType != "" {
		query.Set("type", actorType)
	}
	var response Actors
	_, err := c.call(ctx, inspection(http.MethodGet, "?"+query.Encode()), &response)
	if ErrorCode(err) == "ERR_ACTOR_RUNTIME_NOT_FOUND" { // a sidecar without placement hosts nothing
		return response, nil
	}
	return response, err
}

// ActorState reads keys of an actor, or all of them, and does not activate it.
func (c Client) ActorState(ctx context.Context, actorType, id string, keys []string) ([]ActorValue, error) {
	var response struct{ State []ActorValue }
	_, err := c.call(ctx, inspection(http.MethodGet, segments(actorType, id, "state")+"?"+url.Values{"key": keys}.Encode()), &response)
	return response.State, err
}

// Reminders returns the reminders of one actor, or of all actors of the type if id is "".
func (c Client) Reminders(ctx context.Context, actorType, id string) ([]Reminder, error) {
	path := segments(actorType, "reminders")
	if id != "" {
		path += "?id=" + url.QueryEscape(id)
	}
	var response struct{ Reminders []Reminder }
	_, err := c.call(ctx, inspection(http.MethodGet, path), &response)
	return response.Reminders, err
}

// Deactivate deactivates an actor after its running call, and reports whether it was active on this sidecar.
func (c Client) Deactivate(ctx context.Context, actorType, id string) (bool, error) {
	_, err := c.call(ctx, inspection(http.MethodDelete, segments(actorType, id)), nil)
	if ErrorCode(err) == "ERR_ACTOR_INSTANCE_MISSING" {
		return false, nil
	}
	return err == nil, err
}

// InvokeActor calls an actor on whichever sidecar hosts it, and waits as long as ctx allows.
func (c Client) InvokeActor(ctx context.Context, actorType, id, method string, data []byte) ([]byte, error) {
	res, err := c.call(ctx, request{method: http.MethodPut, path: "/v1.0/actors" + segments(actorType, id, "method", method), body: data, patient: true}, nil)
	if res.header.Get(actorexception.Header) != "" {
		return nil, fmt.Errorf("the actor has failed: %s", actorexception.Text(res.body))
	}
	return res.body, err
}

func inspection(method, path string) request {
	return request{method: method, path: "/v1.0-alpha1/actors" + path, group: "actors"}
}
