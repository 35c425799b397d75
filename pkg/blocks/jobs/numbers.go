package jobs

import (
	"bytes"
	"encoding/json"

	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// keepNumbers adds the JSON from which the data was made, if the data has not kept its numbers. The data of an HTTP client
// is stored as a google.protobuf.Value, as gRPC apps expect it, which has only 64-bit floats. Every scheduler stores the
// addition, and sidecars that do not know it use the Value.
func keepNumbers(data *anypb.Any, text json.RawMessage) {
	var compact bytes.Buffer
	if changesNumbers(text) && json.Compact(&compact, text) == nil {
		schedulerapi.SetExactJSON(data, compact.Bytes())
	}
}

func changesNumbers(text json.RawMessage) bool {
	tokens := json.NewDecoder(bytes.NewReader(text))
	tokens.UseNumber()
	for token, err := tokens.Token(); err == nil; token, err = tokens.Token() {
		if number, ok := token.(json.Number); ok {
			float, _ := number.Float64() // protojson has refused one that is too large
			if written, _ := json.Marshal(float); string(written) != string(number) {
				return true
			}
		}
	}
	return false
}

// exactJSON returns what keepNumbers has added, or nil.
func exactJSON(data *anypb.Any) json.RawMessage {
	if text := schedulerapi.ExactJSON(data); json.Valid(text) {
		return text
	}
	return nil
}
