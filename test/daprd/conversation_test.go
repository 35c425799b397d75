package daprd

import (
	"context"
	"net/http"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/conversation/modeltest"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const retryModels = `---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: policies}
spec:
  policies:
    retries: {twice: {policy: constant, duration: 1ms, maxRetries: 2}}
  targets:
    components:
      gpt: {outbound: {retry: twice}}
      claude: {outbound: {retry: twice}}
`

func TestConversationWithModels(t *testing.T) {
	t.Parallel()
	server := modeltest.New(t)
	model := func(name, typ, endpoint string) string {
		return component(name, typ, "model="+modeltest.Model, "endpoint="+server.URL+endpoint) + "  - name: key\n    secretKeyRef: {name: MODEL_KEY}\nauth:\n  secretStore: env\n"
	}
	s := start(t, "a", rig.Given{
		Env: []string{"MODEL_KEY=" + modeltest.Key, "WRONG_KEY=sk-wrong-one"},
		Resources: component("env", "secretstores.local.env") + model("gpt", "conversation.openai", "/v1") + model("claude", "conversation.anthropic", "/anthropic/v1") +
			strings.ReplaceAll(model("stranger", "conversation.openai", "/v1"), "MODEL_KEY", "WRONG_KEY") + retryModels,
	})
	say := func(text string) string {
		return `{"inputs":[{"messages":[{"ofUser":{"content":[{"text":"` + text + `"}]}}]}]}`
	}
	for _, name := range []string{"gpt", "claude"} {
		path := "/v1.0-alpha2/conversation/" + name + "/converse"
		a := s.Call(http.MethodPost, path, say("hello"))
		require.Equal(t, http.StatusOK, a.Status, a.Body)
		require.Contains(t, a.Body, `"content":"You said: hello"`)
		require.Len(t, server.Requests, 1)
		<-server.Requests

		a = s.Call(http.MethodPost, path, say(modeltest.Fail))
		require.Equal(t, http.StatusInternalServerError, a.Status, a.Body)
		require.Contains(t, a.Body, "overloaded")
		require.Len(t, server.Requests, 3, "a failure is repeated")
		for range 3 {
			<-server.Requests
		}

		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-server.Requests
			cancel()
		}()
		_, err := s.ConverseAlpha1(ctx, &runtimev1.ConversationRequest{Name: name, Inputs: []*runtimev1.ConversationInput{{Content: modeltest.Wait}}})
		require.ErrorContains(t, err, "canceled")
		rig.Next(t, server.Left)
	}
	a := s.Call(http.MethodPost, "/v1.0-alpha2/conversation/stranger/converse", say("hello"))
	require.Contains(t, a.Body, `refused the key: check the setting \"key\" (status 401)`)
	for _, key := range []string{modeltest.Key, "sk-wrong-one"} {
		require.NotContains(t, a.Body+s.Log(), key)
	}
}
