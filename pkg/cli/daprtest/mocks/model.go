package mocks

import (
	"encoding/gob"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// serveModel answers a testapi.Question.
func (s *Set) serveModel(w http.ResponseWriter, r *http.Request, name string) {
	var q testapi.Question
	if err := gob.NewDecoder(r.Body).Decode(&q); err != nil { // the sidecar limits its size
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	request := requestOf(name, r.URL.Query().Get("from"), q)
	reply, err := s.reply(r.Context(), request)
	var response testapi.Response
	switch {
	case err != nil: // with a status below 500, no policy asks again
		response = testapi.Response{Status: http.StatusBadRequest, Error: err.Error()}
	case reply.recorded != nil:
		response = *reply.recorded
	default:
		response = reply.completion(q.Prompt)
	}
	response.Choices = slices.Clone(response.Choices)
	for i := range response.Choices {
		calls := slices.Clone(response.Choices[i].ToolCalls)
		for j := range calls {
			if calls[j].ID == "" {
				calls[j].ID = fmt.Sprintf("call_%d", s.toolCalls.Add(1))
			}
		}
		response.Choices[i].ToolCalls = calls
	}
	_ = gob.NewEncoder(w).Encode(response) // the caller may have left
}

// completion returns an answer as that of a model. Unless the answer has its own usage, a word counts as a token.
func (a *Answer) completion(p testapi.Prompt) testapi.Response {
	if a.httpStatus() >= http.StatusBadRequest {
		return testapi.Response{Status: a.httpStatus(), Headers: a.Headers, Error: a.failure()}
	}
	choice := testapi.Choice{Content: string(a.data), ToolCalls: a.ToolCalls, FinishReason: a.FinishReason}
	if choice.FinishReason == "" {
		choice.FinishReason = "stop" // the sidecar changes it for tool calls
	}
	usage := a.Usage
	if usage == nil {
		usage = &testapi.Usage{CompletionTokens: words(choice.Content, choice.ToolCalls)}
		for _, m := range p.Messages {
			usage.PromptTokens += words(m.Content, m.ToolCalls)
		}
	}
	return testapi.Response{Choices: []testapi.Choice{choice}, Usage: usage}
}

func words(text string, calls []testapi.ToolCall) uint64 {
	for _, c := range calls {
		text += " " + c.Name + " " + string(c.Arguments)
	}
	return uint64(len(strings.Fields(text)))
}

// completeToolCalls checks the tool calls of an answer, and sets their defaults.
func (a *Answer) completeToolCalls() error {
	a.ToolCalls = slices.Clone(a.ToolCalls) // environments share the answers of a file
	for i, c := range a.ToolCalls {
		if c.Name == "" {
			return invalid("toolCalls[%d] has no name", i)
		}
		if c.Arguments == "" {
			a.ToolCalls[i].Arguments = "{}"
		}
	}
	return nil
}
