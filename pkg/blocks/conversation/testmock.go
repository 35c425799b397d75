package conversation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/conversation"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

const retryAfterHeader = "retry-after"

// openDriver returns the driver of a component. Under "dapr test", that may be a mock, or have a recorder.
func (b *Block) openDriver(ctx context.Context, spec component.Spec, connect func(contrib.Conversation, contribmetadata.Base) error) (contrib.Conversation, error) {
	if client := testhooks.Mock(ctx); client != nil {
		name, _ := spec.Property("model")
		return &mockedModel{client: client, name: name}, nil
	}
	driver, err := component.Open(&Drivers, spec, b.log, "conversation component", connect)
	if client := testhooks.Recorder(ctx); client != nil && err == nil {
		return &recordedModel{driver, client}, nil
	}
	return driver, err
}

// mockedModel is the driver of a model that is mocked or replayed.
type mockedModel struct {
	contrib.Conversation // nil: the block calls only the methods below
	client               *testhooks.MockClient
	name                 string
}

// Close implements io.Closer.
func (*mockedModel) Close() error { return nil }

// Converse implements contrib.Conversation.
func (m *mockedModel) Converse(ctx context.Context, req *contrib.Request) (*contrib.Response, error) {
	response, err := m.client.Ask(ctx, questionOf(req))
	switch {
	case err != nil:
		return nil, err
	case response.Status != 0:
		seconds, _ := strconv.Atoi(response.Headers[retryAfterHeader]) // without a number, there is no pause
		return nil, mockedError{&modelapi.StatusError{Status: response.Status, Message: response.Error}, time.Duration(seconds) * time.Second}
	case response.Error != "":
		return nil, errors.New(response.Error)
	}
	var output contrib.Result
	for i, c := range response.Choices {
		var calls []llms.ToolCall
		for _, call := range c.ToolCalls {
			calls = append(calls, llms.ToolCall{ID: call.ID, Type: toolKind, FunctionCall: &llms.FunctionCall{Name: call.Name, Arguments: string(call.Arguments)}})
		}
		output.StopReason = c.FinishReason
		output.Choices = append(output.Choices, contrib.Choice{
			Index: int64(i), FinishReason: c.FinishReason, Message: contrib.Message{Content: c.Content, ToolCallRequest: &calls},
		})
	}
	resp := &contrib.Response{Outputs: []contrib.Result{output}, Model: cmp.Or(response.Model, m.name)}
	if u := response.Usage; u != nil {
		resp.Usage = &contrib.Usage{PromptTokens: u.PromptTokens, CompletionTokens: u.CompletionTokens, TotalTokens: u.PromptTokens + u.CompletionTokens}
		if u.CachedTokens > 0 {
			resp.Usage.PromptTokensDetails = &contrib.PromptTokensDetails{CachedTokens: u.CachedTokens}
		}
		if u.ReasoningTokens > 0 {
			resp.Usage.CompletionTokensDetails = &contrib.CompletionTokensDetails{ReasoningTokens: u.ReasoningTokens}
		}
	}
	return resp, nil
}

// mockedError is a vendor's error with the pause that it asks for.
type mockedError struct {
	error
	pause time.Duration
}

func (e mockedError) Unwrap() error             { return e.error }
func (e mockedError) RetryAfter() time.Duration { return e.pause }

// recordedModel is a real driver whose calls are recorded.
type recordedModel struct {
	contrib.Conversation
	client *testhooks.MockClient
}

// Converse implements contrib.Conversation.
func (m *recordedModel) Converse(ctx context.Context, req *contrib.Request) (*contrib.Response, error) {
	x := testapi.Exchange{Question: questionOf(req)} // before the driver changes the request
	resp, err := m.Conversation.Converse(ctx, req)
	if refused, ok := errors.AsType[*modelapi.StatusError](err); ok {
		x.Response = testapi.Response{Status: refused.Status, Error: refused.Message}
		if pause := resiliency.RetryAfter(err); pause > 0 {
			x.Response.Headers = map[string]string{retryAfterHeader: strconv.Itoa(int(pause.Seconds()))}
		}
	} else if err != nil {
		x.Response.Error = err.Error()
	} else if resp != nil {
		x.Response = recordedResponse(resp)
	}
	m.client.Record(ctx, x)
	return resp, err
}

func recordedResponse(resp *contrib.Response) testapi.Response {
	response := testapi.Response{Model: resp.Model}
	for _, output := range resp.Outputs {
		for _, c := range output.Choices {
			choice := testapi.Choice{Content: c.Message.Content, FinishReason: c.FinishReason}
			if c.Message.ToolCallRequest != nil {
				for _, call := range *c.Message.ToolCallRequest {
					choice.ToolCalls = append(choice.ToolCalls, mockCall(call))
				}
			}
			response.Choices = append(response.Choices, choice)
		}
	}
	if u := newUsage(resp.Usage); u != nil {
		response.Usage = &testapi.Usage{
			PromptTokens: u.GetPromptTokens(), CompletionTokens: u.GetCompletionTokens(),
			CachedTokens: u.GetPromptTokensDetails().GetCachedTokens(), ReasoningTokens: u.GetCompletionTokensDetails().GetReasoningTokens(),
		}
	}
	return response
}

// questionOf describes a request that newRequest has made.
func questionOf(req *contrib.Request) testapi.Question {
	p := testapi.Prompt{Temperature: req.Temperature, ReasoningEffort: req.Metadata["reasoningEffort"]}
	for _, m := range *req.Message {
		p.Messages = append(p.Messages, mockMessage(m))
	}
	if req.Tools != nil {
		for _, t := range *req.Tools {
			p.Tools = append(p.Tools, testapi.Tool{Name: t.Function.Name, Description: t.Function.Description, Parameters: mockJSON(t.Function.Parameters)})
		}
	}
	if req.ToolChoice != nil {
		p.ToolChoice = *req.ToolChoice
	}
	if req.ResponseFormatAsJSONSchema != nil {
		p.ResponseFormat = mockJSON(req.ResponseFormatAsJSONSchema)
	}
	return testapi.Question{Prompt: p}
}

func mockMessage(m llms.MessageContent) testapi.PromptMessage {
	message := testapi.PromptMessage{Role: cmp.Or(roles[m.Role], string(m.Role))}
	var texts []string
	for _, part := range m.Parts {
		switch part := part.(type) {
		case llms.TextContent:
			texts = append(texts, part.Text)
		case llms.ToolCall:
			message.ToolCalls = append(message.ToolCalls, mockCall(part))
		case llms.ToolCallResponse:
			texts = append(texts, part.Content)
			message.ToolCallID, message.Name = part.ToolCallID, part.Name
		}
	}
	message.Content = strings.Join(texts, "\n")
	return message
}

func mockCall(c llms.ToolCall) testapi.ToolCall {
	function := cmp.Or(c.FunctionCall, new(llms.FunctionCall))
	return testapi.ToolCall{ID: c.ID, Name: function.Name, Arguments: testapi.JSON(function.Arguments)}
}

func mockJSON(value any) testapi.JSON {
	text, _ := json.Marshal(value) // it was read from a protobuf Struct
	return testapi.JSON(text)
}
