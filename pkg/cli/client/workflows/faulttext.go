package workflows

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

var (
	// wrappers matches what the SDKs put before a step's error, once for each generation of workflows.
	wrappers = regexp.MustCompile(`^(?:` +
		`(?:\S+: )?(?:Activity|Sub-orchestration) task #\d+ failed: |` + // Python and JavaScript
		`task failed with an error: |` + // Go
		`Task failed: |` + // .NET
		`Task '[^']*' \(#\d+\) failed with an unhandled exception: ` + // Java
		`)+`)
	// pythonRPC matches the five lines of a gRPC error in Python, also if their end was cut off.
	pythonRPC = regexp.MustCompile(`(?s)<\w+ of RPC that terminated with:\s+status = StatusCode\.(\w+)\s+details = "(.+?)"\s+debug_error_string = .*?(?:"\s>|…$)`)
)

// IsWrapped reports whether the message only passes on the error of a step, whose type it lacks.
func (f *Fault) IsWrapped() bool { return wrappers.MatchString(f.Message) }

// Cause returns a text such as "KeyError: 'total'", without the SDK's wrappers, and without a type that says nothing.
func (f *Fault) Cause() string {
	message := cmp.Or(wrappers.ReplaceAllString(f.Message, ""), f.Message)
	message = strings.TrimSpace(pythonRPC.ReplaceAllString(message, "$2 ($1)"))
	isGeneric := f.Type == "Error" || strings.HasPrefix(f.Type, "*") // such as Go's *errors.errorString
	if isGeneric || f.IsWrapped() {
		return cmp.Or(message, f.Type)
	}
	return withType(f.Type, message)
}

// Line returns the user's own line in the stack, such as "app.py:12 in charge", or "".
func (f *Fault) Line() string {
	frame, found := workersdk.OwnFrame(f.Stack)
	if !found {
		return ""
	}
	frame.File = frame.File[strings.LastIndexAny(frame.File, `/\`)+1:]
	return frame.String()
}

// Whole returns the type, the message and the stack unchanged.
func (f *Fault) Whole() string {
	head := withType(f.Type, f.Message)
	if strings.HasPrefix(f.Stack, head) {
		return f.Stack
	}
	return strings.TrimSpace(head + "\n" + f.Stack)
}

func withType(errorType, message string) string {
	if errorType == "" || message == "" || strings.HasPrefix(message+":", errorType+":") {
		return cmp.Or(message, errorType)
	}
	return errorType + ": " + message
}
