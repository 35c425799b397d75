package wire

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const (
	requestActor = 4 // InternalInvokeRequest

	actorType = 1 // Actor
	actorID   = 2
)

// Actor names an actor.
type Actor struct{ Type, ID string }

// String returns "TYPE/ID".
func (a Actor) String() string { return a.Type + "/" + a.ID }

// ActorRequest returns an InternalInvokeRequest for an actor, with r.Data, after skip bytes.
func ActorRequest(skip int, a Actor, r *app.Request) *[]byte {
	n := sizeString(actorType, a.Type) + sizeString(actorID, a.ID)
	b := NewBuffer(skip, sizeRequest(r, r.Data)+sizeField(requestActor, n))
	*b = appendLen(appendRequest(*b, r, r.Data), requestActor, n)
	*b = appendString(appendString(*b, actorType, a.Type), actorID, a.ID)
	return b
}

// ParseActorRequest parses an InternalInvokeRequest for an actor. The names are parts of message. An error is a
// gRPC status with the code InvalidArgument.
func ParseActorRequest(message string) (Actor, *app.Request, error) {
	r, err := ParseRequest(message)
	if err != nil {
		return Actor{}, nil, err
	}
	r.ContentLength = int64(len(r.Data))
	var a Actor
	for f, err := range fields(message) {
		if err == nil && f.num == requestActor {
			err = a.parse(f.data)
		}
		if err != nil {
			return Actor{}, nil, badActor(err)
		}
	}
	if a.Type == "" || a.ID == "" {
		return Actor{}, nil, badActor(errors.New("it names no actor"))
	}
	return a, r, nil
}

func (a *Actor) parse(s string) error {
	for f, err := range fields(s) {
		if err != nil {
			return err
		}
		switch f.num {
		case actorType:
			a.Type = f.data
		case actorID:
			a.ID = f.data
		}
	}
	return nil
}

func badActor(err error) error {
	return status.Errorf(codes.InvalidArgument, "request of the other sidecar: %v", err)
}
