package actor

import (
	"encoding/json"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// The data of a reminder or timer is JSON in a BytesValue, as Dapr stores it.

// packJSON returns nil if there is no data.
func packJSON(data json.RawMessage) *anypb.Any {
	if len(data) == 0 {
		return nil
	}
	packed, _ := anypb.New(wrapperspb.Bytes(data)) // bytes can always be encoded
	return packed
}

// packBytes packs the data of a gRPC request as a JSON string in base64.
func packBytes(data []byte) *anypb.Any {
	if len(data) == 0 {
		return nil
	}
	return packJSON(base64JSON(data))
}

// unpack returns the data as JSON, or nil. Data that is not JSON becomes a string in base64: other clients of
// the scheduler may store any message.
func unpack(data *anypb.Any) json.RawMessage {
	if len(data.GetValue()) == 0 {
		return nil
	}
	message, err := data.UnmarshalNew()
	if err != nil {
		return base64JSON(data.GetValue())
	}
	if wrapped, ok := message.(*wrapperspb.BytesValue); ok && json.Valid(wrapped.GetValue()) {
		return wrapped.GetValue()
	}
	text, err := protojson.Marshal(message)
	if err != nil {
		return base64JSON(data.GetValue())
	}
	return text
}

func base64JSON(data []byte) json.RawMessage {
	text, _ := json.Marshal(data) // bytes can always be encoded
	return text
}
