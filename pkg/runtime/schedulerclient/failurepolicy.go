package schedulerclient

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// NormalizeFailurePolicy returns the JSON of a request with the interval of its failure policy as protojson reads it. It fails
// only for an interval that is no duration, and leaves all other mistakes to the decoder.
func NormalizeFailurePolicy(request []byte) ([]byte, error) {
	for _, name := range []string{"failurePolicy", "failure_policy"} { // Dapr's documents and SDKs have both
		changed, err := rewrite(request, name, "constant", "interval")
		if err != nil {
			return nil, fmt.Errorf("%s.constant.interval: %w", name, err)
		}
		if changed != nil {
			request = changed
		}
	}
	return request, nil
}

// rewrite returns the value with the duration at the path in seconds, or nil if there is nothing to change.
func rewrite(value []byte, path ...string) ([]byte, error) {
	if len(path) == 0 {
		return inSeconds(value)
	}
	name, below := path[0], path[1:] //nolint:gosec // the path is not empty
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(value, &fields) // what is no object has no fields
	if fields[name] == nil {
		return nil, nil
	}
	changed, err := rewrite(fields[name], below...)
	if changed == nil {
		return nil, err
	}
	fields[name] = changed
	return json.Marshal(fields)
}

func inSeconds(value []byte) ([]byte, error) {
	var text string
	_ = json.Unmarshal(value, &text) // what is no string stays empty
	if text == "" || protojson.Unmarshal(value, new(durationpb.Duration)) == nil {
		return nil, nil
	}
	d, err := schedule.ParseDuration(text)
	if err != nil {
		return nil, err
	}
	return protojson.Marshal(durationpb.New(d))
}
