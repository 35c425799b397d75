package engine

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"regexp"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// A client that misses the response to a start sends the request again, and a short instance has completed by then. Nothing in
// the request tells that repetition from a deliberate second run. So the start is refused like one for an active
// instance: the first caller learns that its order exists, and the second that its run has not begun.

const (
	// duplicateWindow is how long after its completion an instance refuses the start that has created it.
	duplicateWindow = 10 * time.Minute
	// firstInputField is the field of a start event with the inputDigest of the first execution, which continue-as-new
	// would drop. Its bytes are the version of the format, and the digest.
	firstInputField   = 10011
	firstInputVersion = 1
)

// traceParent matches a W3C trace context. Apps put one into the input if their SDK gives none to activities, and each
// repetition of a request has another.
var traceParent = regexp.MustCompile(`\b00-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}\b`)

// isDuplicate reports whether a client's start repeats that of an instance which has just completed. Children, detached
// workflows and deliveries need no such rule, because their starts have an identity.
func (in *instance) isDuplicate(start *event) bool {
	d := in.data
	hasJustCompleted := d.status() == completed && in.sinceEnd() < duplicateWindow
	return hasJustCompleted && nameOf(d.start) == nameOf(start) && bytes.Equal(inputDigest(d.start), inputDigest(start))
}

func (in *instance) sinceEnd() time.Duration {
	return max(in.engine.opts.Clock.Since(in.data.index.Ended.GetTimestamp().AsTime()), 0)
}

func (in *instance) errDuplicate() error {
	return refuse(codes.AlreadyExists, "a workflow with ID '%s' already exists: it completed %s ago with the same input, so this start is a duplicate. "+
		"To run it again within %.0f minutes, use another ID or input, or purge it first", in.id, in.sinceEnd().Round(time.Second), duplicateWindow.Minutes())
}

// inputDigest returns a hash of the input with which the instance of a start event was created. Inputs that differ only in the
// formatting of their JSON, or in a trace context, have the same.
func inputDigest(start *event) []byte {
	if carried := workflowhistory.AddedField(start, firstInputField, firstInputVersion); carried != nil {
		return carried
	}
	input := secrettext.CanonicalJSON(cmp.Or(start.GetExecutionStarted().GetInput().GetValue(), "null"), "")
	sum := sha256.Sum256([]byte(traceParent.ReplaceAllLiteralString(input, "")))
	return sum[:]
}

// carryInputDigest gives the inputDigest of an execution to the start of the one as which it continues.
func carryInputDigest(next, previous *event) {
	workflowhistory.AddField(next, firstInputField, firstInputVersion, inputDigest(previous))
}
