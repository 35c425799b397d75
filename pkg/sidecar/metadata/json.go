package metadata

import (
	"bytes"
	"encoding/json"
	"slices"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/encoding/protojson"
)

// marshal returns the response of the HTTP API. It is the JSON form of the message, except for four fields.
// Scripts search it with grep, so it keeps the order of the message and has no white space.
func marshal(res *runtimev1.GetMetadataResponse) (json.RawMessage, error) {
	data, err := protojson.Marshal(res)
	if err != nil {
		return nil, err
	}
	var response object
	if err := json.Unmarshal(data, &response); err != nil {
		return nil, err
	}
	if actors := response.get("actorRuntime"); actors != nil {
		if *actors, err = withHostReady(*actors); err != nil {
			return nil, err
		}
	}
	if subscriptions := response.get("subscriptions"); subscriptions != nil {
		if *subscriptions, err = subscriptionsForHTTP(*subscriptions); err != nil {
			return nil, err
		}
	}
	if scheduler := response.get("scheduler"); scheduler != nil {
		*scheduler = bytes.Replace(*scheduler, []byte(`"connectedAddresses"`), []byte(`"connected_addresses"`), 1)
	}
	if res.GetWorkflows().GetConnectedWorkers() == 0 { // only gRPC has the empty message
		response = slices.DeleteFunc(response, func(m member) bool { return m.name == "workflows" })
	}
	return encode(response)
}

// withHostReady adds hostReady and the status to the actor runtime if they are zero: protojson omits them, but
// clients expect them.
func withHostReady(data json.RawMessage) (json.RawMessage, error) {
	var actors object
	if err := json.Unmarshal(data, &actors); err != nil {
		return nil, err
	}
	if actors.get("runtimeStatus") == nil {
		actors = slices.Insert(actors, 0, member{"runtimeStatus", json.RawMessage(`"INITIALIZING"`)})
	}
	if actors.get("hostReady") == nil {
		actors = slices.Insert(actors, 0, member{"hostReady", json.RawMessage("false")})
	}
	return encode(actors)
}

// subscriptionsForHTTP turns "rules":{"rules":[…]}, the form of gRPC, into "rules":[…]. It also adds an empty
// deadLetterTopic, which protojson omits.
func subscriptionsForHTTP(data json.RawMessage) (json.RawMessage, error) {
	var subscriptions []object
	if err := json.Unmarshal(data, &subscriptions); err != nil {
		return nil, err
	}
	for i, s := range subscriptions {
		if rules := s.get("rules"); rules != nil {
			var wrapper object
			if err := json.Unmarshal(*rules, &wrapper); err != nil {
				return nil, err
			}
			if list := wrapper.get("rules"); list != nil {
				*rules = *list
			}
		}
		if s.get("deadLetterTopic") == nil {
			at := len(s)
			if s.get("type") != nil { // the last field
				at--
			}
			subscriptions[i] = slices.Insert(s, at, member{"deadLetterTopic", json.RawMessage(`""`)})
		}
	}
	return encode(subscriptions)
}

// encode is json.Marshal that leaves <, > and & as they are, as protojson does.
func encode(v any) (json.RawMessage, error) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSpace(out.Bytes()), err
}

// object is the JSON form of a message. It keeps the order of its members.
type object []member

type member struct {
	name  string // of a field, so it needs no escaping
	value json.RawMessage
}

// get returns the value of a member, or nil.
func (o object) get(name string) *json.RawMessage {
	if i := slices.IndexFunc(o, func(m member) bool { return m.name == name }); i >= 0 {
		return &o[i].value
	}
	return nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (o *object) UnmarshalJSON(data []byte) error {
	d := json.NewDecoder(bytes.NewReader(data))
	if _, err := d.Token(); err != nil { // the opening brace
		return err
	}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return err
		}
		var m member
		m.name, _ = name.(string)
		if err := d.Decode(&m.value); err != nil {
			return err
		}
		*o = append(*o, m)
	}
	return nil
}

// MarshalJSON implements json.Marshaler.
func (o object) MarshalJSON() ([]byte, error) {
	out := []byte{'{'}
	for i, m := range o {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(append(out, `"`+m.name+`":`...), m.value...)
	}
	return append(out, '}'), nil
}
