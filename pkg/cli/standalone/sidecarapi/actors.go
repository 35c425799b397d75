package sidecarapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// maxActorAnswer is the limit for an answer about actors, in bytes.
const maxActorAnswer = 256 << 20

// At returns a client of the sidecar whose HTTP API is at a host and port.
func At(address string) Client { return at(address) }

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
	var answer Actors
	err := c.inspect(ctx, http.MethodGet, "?"+query.Encode(), &answer)
	if hasCode(err, "ERR_ACTOR_RUNTIME_NOT_FOUND") { // a sidecar without placement hosts nothing
		return answer, nil
	}
	return answer, err
}

// ActorState reads keys of an actor, or all of them, and does not activate it.
func (c Client) ActorState(ctx context.Context, actorType, id string, keys []string) ([]ActorValue, error) {
	var answer struct{ State []ActorValue }
	err := c.inspect(ctx, http.MethodGet, segments(actorType, id, "state")+"?"+url.Values{"key": keys}.Encode(), &answer)
	return answer.State, err
}

// Reminders returns the reminders of one actor, or of all actors of the type if id is "".
func (c Client) Reminders(ctx context.Context, actorType, id string) ([]Reminder, error) {
	path := segments(actorType, "reminders")
	if id != "" {
		path += "?id=" + url.QueryEscape(id)
	}
	var answer struct{ Reminders []Reminder }
	err := c.inspect(ctx, http.MethodGet, path, &answer)
	return answer.Reminders, err
}

// Deactivate deactivates an actor after its running call, and reports whether it was active on this sidecar.
func (c Client) Deactivate(ctx context.Context, actorType, id string) (bool, error) {
	err := c.inspect(ctx, http.MethodDelete, segments(actorType, id), nil)
	if hasCode(err, "ERR_ACTOR_INSTANCE_MISSING") {
		return false, nil
	}
	return err == nil, err
}

// InvokeActor calls an actor on whichever sidecar hosts it, and waits as long as ctx allows.
func (c Client) InvokeActor(ctx context.Context, actorType, id, method string, data []byte) ([]byte, error) {
	return c.actorRequest(ctx, http.MethodPut, "/v1.0/actors"+segments(actorType, id, "method", method), data)
}

func (c Client) inspect(ctx context.Context, method, path string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout)
	defer cancel()
	body, err := c.actorRequest(ctx, method, "/v1.0-alpha1/actors"+path, nil)
	refusal := (*actorError)(nil)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the sidecar has not answered within %s", AnswerTimeout)
	case errors.As(err, &refusal) && (refusal.status == http.StatusNotFound || refusal.status == http.StatusNotImplemented):
		return errors.New("the sidecar does not have this route: it is of an older version, or its API lists deny version v1alpha1 of the group actors")
	case err != nil || answer == nil:
		return err
	}
	if err := json.Unmarshal(body, answer); err != nil {
		return fmt.Errorf("read the sidecar's answer: %w", err)
	}
	return nil
}

type actorError struct {
	ErrorCode, Message string
	status             int
}

func (e *actorError) Error() string { return e.Message }

func hasCode(err error, code string) bool {
	refusal := (*actorError)(nil)
	return errors.As(err, &refusal) && refusal.ErrorCode == code
}

func (c Client) actorRequest(ctx context.Context, method, path string, data []byte) ([]byte, error) {
	header := http.Header{}
	if len(data) > 0 {
		header.Set("Content-Type", "application/json")
	}
	res, err := c.do(ctx, method, path, header, data)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxActorAnswer+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the sidecar's answer: %w", err)
	case len(body) > maxActorAnswer:
		return nil, fmt.Errorf("the answer is larger than %d MiB; ask for less", maxActorAnswer>>20)
	case res.StatusCode == http.StatusUnauthorized:
		return nil, errors.New("the sidecar wants its API token: set DAPR_API_TOKEN")
	case res.StatusCode >= http.StatusMultipleChoices:
		refusal := &actorError{status: res.StatusCode}
		if json.Unmarshal(body, refusal) != nil || refusal.Message == "" {
			refusal.Message = "status " + res.Status
		}
		return nil, refusal
	case res.Header.Get("X-Daprerrorresponseheader") != "": // how the SDK for .NET reports an exception
		return nil, fmt.Errorf("the actor has failed: %s", body)
	}
	return body, nil
}

func segments(parts ...string) string {
	var path strings.Builder
	for _, part := range parts {
		path.WriteString("/" + url.PathEscape(part))
	}
	return path.String()
}
