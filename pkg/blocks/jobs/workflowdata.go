package jobs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Dapr's messages have no field for the workflow of a job, and not every SDK can send metadata. So the job's data names
// it, as a JSON object with these keys. The data is stored as it is, so a job that is read can be stored again.
const workflowKey, inputKey = "dapr.io/startWorkflow", "input"

// workflowIn returns the workflow that the data of a job names, and its input. It returns nil for data that is for the app.
func workflowIn(data *anypb.Any) (*schedulerapi.StartWorkflow, json.RawMessage, error) {
	// This spares decoding the data of other jobs. Some encoders escape the key's slash.
	if !bytes.Contains(data.GetValue(), []byte("startWorkflow")) {
		return nil, nil, nil
	}
	body := jsonOf(data)
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(body, &fields); err != nil && bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) && bytes.Contains(body, []byte(workflowKey)) {
		return nil, nil, fmt.Errorf("the data of the job has %s, but is not JSON: %w", workflowKey, err)
	}
	if fields[workflowKey] == nil {
		return nil, nil, nil
	}
	if !utf8.Valid(body) {
		return nil, nil, fmt.Errorf("the data of a job with %s must be UTF-8: encode binary data, for example as base64", workflowKey)
	}
	for key := range fields {
		if key != workflowKey && key != inputKey {
			return nil, nil, fmt.Errorf("the data of the job has %.100q beside %s: move it into %q", key, workflowKey, inputKey)
		}
	}
	workflow, strict := new(schedulerapi.StartWorkflow), json.NewDecoder(bytes.NewReader(fields[workflowKey]))
	strict.DisallowUnknownFields()
	if strict.Decode(workflow) != nil {
		return nil, nil, fmt.Errorf(`%s must be an object with the texts name and, if you need it, overlap: write {"name": "NAME"}`, workflowKey)
	}
	return workflow, fields[inputKey], nil
}

// jsonOf returns the data of a job, as JSON if it has that form.
func jsonOf(data *anypb.Any) []byte {
	body := httpBody(data)
	if object := new(structpb.Struct); data.UnmarshalTo(object) == nil && len(object.GetFields()) > 0 {
		body, _ = protojson.Marshal(object) // what JSON cannot express is for the app
	}
	return body
}

// checkSpelling warns of a misspelled workflowKey, with which the job would go to the app.
func (b *Block) checkSpelling(data *anypb.Any) {
	// A typo rarely hits both parts of the key, and other data need not be decoded.
	if !bytes.Contains(data.GetValue(), []byte("dapr")) && !bytes.Contains(data.GetValue(), []byte("orkflow")) {
		return
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(jsonOf(data), &fields) // other data has no keys
	for key := range fields {
		b.spelling.CheckName(key)
	}
}
