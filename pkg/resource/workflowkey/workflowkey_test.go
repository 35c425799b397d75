package workflowkey_test

import (
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

func TestKeys(t *testing.T) {
	longest := strings.Repeat("x", workflowkey.MaxBytes)
	for _, c := range []struct{ expression, input, key, failure string }{
		{"input.tenant", `{"tenant": "a'%_\u001b ü"}`, "a'%_\x1b ü", ""},
		{"input.user.id", `{"user": {"id": 9007199254740993}}`, "9007199254740993", ""},
		{"input", `"acme"`, "acme", ""},
		{`input[0] + "/" + string(input[1])`, `["eu", 7]`, "eu/7", ""},
		{"input.tenant", `{"tenant": "` + longest + `"}`, longest, ""},
		{"input.tenant", `{"tenant": null}`, "", ""},
		{`has(input.tenant) ? input.tenant : ""`, `{}`, "", ""},
		{"input.tenant", `{"tenant": "secret` + longest + `"}`, "", "262 bytes, and the limit is 256"},
		{"input.tenant", `{"Tenant": "secret"}`, "", `lacks the field "tenant"`},
		{"input.tenant", `"secret"`, "", `lacks the field "tenant"`},
		{"input.user.org.id", `{"user": {"id": "secret"}}`, "", `lacks the field "user.org"`},
		{"input.region + input.tenant", `{"region": "secret"}`, "", `lacks the field "tenant"`},
		{"input['tenant-id']", `{}`, "", `lacks the field "tenant-id"`},
		{"input[input.field]", `{"field": "secret"}`, "", "lacks a field"},
		{"string(timestamp(input.day))", `{"day": "secret"}`, "", "fails on the input"},
		{"input.tenant", `{"tenant": ["secret"]}`, "", "neither a string"},
		{"input.tenant", `{"tenant": "secret\ud800"}`, "", "neither a string"},
		{"input.tenant", "secret", "", "not JSON"},
		{"input.tenant", "", "", "missing"},
	} {
		expression, err := workflowkey.Compile(c.expression)
		require.NoError(t, err)
		key, err := expression.Key(t.Context(), c.input)
		assert.Equal(t, c.key, key, c)
		if c.failure == "" {
			assert.NoError(t, err, c)
		} else if assert.ErrorContains(t, err, c.failure, c) {
			assert.ErrorContains(t, err, c.expression)
			assert.NotContains(t, err.Error(), "secret")
		}
	}
}

func TestWrongExpressions(t *testing.T) {
	for expression, want := range map[string]string{
		"tenant":            "write input.tenant for a field",
		"event.data.tenant": "undeclared reference to 'event'",
		"input.tenant == 1": "is a bool, not a string or a whole number",
		"input.":            "column 7",
	} {
		_, err := workflowkey.Compile(expression)
		assert.ErrorContains(t, err, want)
	}
}

func TestATagThatIsTooLongIsNoKey(t *testing.T) {
	tags := map[string]string{workflowkey.Tag: strings.Repeat("x", workflowkey.MaxBytes+1), "other": "kept"}
	start := &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{Tags: tags}}}
	assert.Empty(t, workflowkey.Of(start))
	workflowkey.Set(start, "")
	assert.Equal(t, map[string]string{"other": "kept"}, start.GetExecutionStarted().GetTags())
	assert.Len(t, tags, 2, "the former map may belong to another event")
}
