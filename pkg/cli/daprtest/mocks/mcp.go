package mocks

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// tool is a tool that a mocked MCP server lists.
type tool struct {
	Name        string          `json:"name"`
	Description string          `json:"description,omitempty"`
	InputSchema json.RawMessage `json:"inputSchema"`
}

// addTool lists the tool that an answer names. A later answer keeps the description and the schema of an earlier one.
func (m *mock) addTool(a *Answer) error {
	if !m.is(MCPServer) || !a.namesTool() {
		return nil
	}
	t, known := m.tools[a.Method]
	if !known && len(m.tools) >= maxAnswers {
		return invalid("the mock %s has %d tools, which is the limit: clear them first", a.Mock, maxAnswers)
	}
	t.Name, t.Description = a.Method, cmp.Or(a.Description, t.Description)
	t.InputSchema = json.RawMessage(cmp.Or(string(a.InputSchema), string(t.InputSchema), `{"type":"object"}`))
	m.tools[a.Method] = t
	return nil
}

func (a *Answer) describesTool() bool { return a.Description != "" || a.InputSchema != nil }

func (a *Answer) namesTool() bool { return a.Method != "" && !strings.HasSuffix(a.Method, "*") }

// checkTool checks the description and the schema of an answer.
func (a *Answer) checkTool(m *mock) error {
	var schema struct{ Type string }
	switch {
	case !m.is(MCPServer):
		return invalid("%s is no MCPServer, so it has no description or inputSchema", a.Mock)
	case !a.namesTool():
		return invalid("a description or an inputSchema needs the whole name of its tool in method")
	case a.InputSchema != nil && (json.Unmarshal(a.InputSchema, &schema) != nil || schema.Type != "object"):
		return invalid(`the inputSchema of %.100q must be a JSON schema with "type": "object"`, a.Method)
	}
	return nil
}

// serveMCP serves the part of the Model Context Protocol that a sidecar uses, with the transport Streamable HTTP. The
// server of the SDK would not pass a recorded result on as it is.
func (s *Set) serveMCP(w http.ResponseWriter, r *http.Request, name string) {
	var in struct {
		ID     json.RawMessage
		Method string
		Params struct {
			ProtocolVersion, Name string
			Arguments             json.RawMessage
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil || in.ID == nil { // a notification
		w.WriteHeader(http.StatusAccepted)
		return
	}
	from := r.URL.Query().Get("from")
	var result any = struct{}{}
	switch in.Method {
	case "initialize":
		result = map[string]any{
			"protocolVersion": in.Params.ProtocolVersion, "capabilities": map[string]any{"tools": struct{}{}},
			"serverInfo": map[string]string{"name": name, "version": "mock"},
		}
	case "tools/list":
		result = s.listTools(name)
	case "tools/call":
		result = s.callTool(r.Context(), requestOf(name, from, testapi.Question{Tool: in.Params.Name, Body: string(in.Params.Arguments)}))
	}
	text, isText := result.(json.RawMessage) // its spaces stay, because an app may copy them into a prompt
	if !isText {
		text, _ = json.Marshal(result) // all its parts are valid
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, in.ID, text)
}

func (s *Set) listTools(name string) any {
	s.mu.Lock()
	m := s.mocks[name]
	tape, tools := m.tape, make([]tool, 0, len(m.tools))
	for _, toolName := range slices.Sorted(maps.Keys(m.tools)) {
		tools = append(tools, m.tools[toolName])
	}
	s.mu.Unlock()
	if tape != nil {
		response, err := tape.Replay(name, testapi.Question{ListTools: true})
		if err == nil {
			return json.RawMessage(response.Body)
		}
		s.report(err) // with an error in place of the empty list, the sidecar would not start
	}
	return map[string]any{"tools": tools}
}

// callTool returns a CallToolResult.
func (s *Set) callTool(ctx context.Context, r *Request) any {
	text := func(text string, isError bool) map[string]any {
		result := map[string]any{"content": []map[string]string{{"type": "text", "text": text}}}
		if isError {
			result["isError"] = true
		}
		return result
	}
	reply, err := s.reply(ctx, r)
	switch {
	case err != nil:
		return text(err.Error(), true)
	case reply.recorded != nil:
		return json.RawMessage(reply.data)
	case reply.httpStatus() >= http.StatusBadRequest:
		return text(reply.failure(), true)
	}
	result := text(string(reply.data), false)
	var object map[string]json.RawMessage
	if json.Unmarshal(reply.data, &object) != nil || object == nil {
		return result
	}
	var content []struct{ Type string }
	if json.Unmarshal(object["content"], &content) == nil && len(content) > 0 && content[0].Type != "" { // it is a whole result
		return json.RawMessage(reply.data)
	}
	result["structuredContent"] = json.RawMessage(reply.data)
	return result
}
