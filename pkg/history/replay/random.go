package replay

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// A random value in an input says nothing about the order of steps. It can equal the recorded value of another step by
// chance, and it hides that the rest of the input has moved. So a Comparison can be given repeated replays, and then
// leaves out the values that vary between them.

// randomPart marks the parts of a JSON value that vary between replays. The zero value marks none.
type randomPart struct {
	isWhole bool
	// fields has the marks below an object, unless that varies as a whole.
	fields map[string]randomPart
}

// add returns the marks together with those for the differences between two values in canonical JSON.
func (r randomPart) add(a, b string) randomPart {
	if r.isWhole || a == b {
		return r
	}
	fieldsOfA, fieldsOfB := fieldsOf(a), fieldsOf(b)
	if fieldsOfA == nil || fieldsOfB == nil {
		// Times and UUIDs stay, because Moved masks them without hiding the text around them.
		r.isWhole = call{input: a}.masked() != call{input: b}.masked()
		return r
	}
	if r.fields == nil {
		r.fields = make(map[string]randomPart)
	}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(fieldsOfA)), maps.Keys(fieldsOfB)) {
		r.fields[name] = r.fields[name].add(string(fieldsOfA[name]), string(fieldsOfB[name]))
	}
	return r
}

// blank replaces the marked parts of a value in canonical JSON with null.
func (r randomPart) blank(value string) string {
	if r.isWhole {
		return "null"
	}
	if len(r.fields) == 0 {
		return value
	}
	fields := fieldsOf(value)
	if fields == nil {
		return value
	}
	for name, field := range fields {
		fields[name] = json.RawMessage(r.fields[name].blank(string(field)))
	}
	text, _ := json.Marshal(fields) // Each field is JSON.
	return secrettext.CanonicalJSON(string(text), "")
}

// fieldsOf returns nil unless a text is a JSON object.
func fieldsOf(value string) (fields map[string]json.RawMessage) {
	if json.Unmarshal([]byte(value), &fields) != nil {
		return nil
	}
	return fields
}

// without returns the call without the random parts of its input.
func (c call) without(random randomPart) call {
	c.input = random.blank(c.input)
	return c
}

// WantsRepeats reports whether the last Add has found a changed input that may be random, for an activity or a child that
// has had no repeats. The caller should then replay that checkpoint several times, and pass each response to AddRepeat.
func (c *Comparison) WantsRepeats() bool {
	return slices.ContainsFunc(c.changed[c.lastAdded:], func(r recorded) bool {
		_, isRepeated := c.random[r.Step]
		return !isRepeated && r.was.masked() != r.now.masked()
	})
}

// AddRepeat takes another response to the checkpoint of the last Add. Moved and Lost ignore the parts of the inputs in which
// the two responses differ, in all steps with that name.
func (c *Comparison) AddRepeat(point Checkpoint, response *protos.WorkflowResponse) *Mismatch {
	if c.random == nil {
		c.random = make(map[Step]randomPart)
	}
	first := make(map[int]recorded)
	for _, r := range c.changed[c.lastAdded:] {
		first[r.at] = r
	}
	return point.compare(response, func(at int, a *protos.WorkflowAction) {
		if r, isChanged := first[at]; isChanged {
			c.random[r.Step] = c.random[r.Step].add(r.now.input, callOfAction(a, "").canonical().input)
		}
	})
}

// withoutRandom returns the steps whose input or target app has changed in more than a random part, without such parts.
func (c *Comparison) withoutRandom() (changed []recorded) {
	for _, r := range c.changed {
		r.was = r.was.without(c.random[r.Step])
		r.now = r.now.without(c.random[r.Step])
		if r.was != r.now {
			changed = append(changed, r)
		}
	}
	return changed
}
