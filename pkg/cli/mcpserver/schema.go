package mcpserver

import (
	"context"
	"slices"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// listStrictly is middleware that lists the tools with the schemas of strict. Calls are still validated with the wider
// schemas of the Go types, so that callers of earlier versions keep working.
func (s *server) listStrictly(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, req mcp.Request) (mcp.Result, error) {
		result, err := next(ctx, method, req)
		if list, ok := result.(*mcp.ListToolsResult); ok && err == nil {
			for i, tool := range list.Tools {
				listed := *tool
				listed.InputSchema = s.strict(tool.InputSchema.(*jsonschema.Schema))
				list.Tools[i] = &listed
			}
		}
		return result, err
	}
}

// strict returns a schema that every client takes, and that makes a model say how far a change reaches.
func (s *server) strict(accepted *jsonschema.Schema) *jsonschema.Schema {
	schema := accepted.CloneSchemas()
	if !s.Kubernetes {
		delete(schema.Properties, "context")
	}
	for _, name := range []string{"context", "positions"} {
		if schema.Properties[name] != nil {
			schema.Required = append(slices.Clip(schema.Required), name)
		}
	}
	for _, argument := range schema.Properties {
		// Slices and pointers may also be null, but Cursor and Gemini refuse a list of types.
		if i := slices.IndexFunc(argument.Types, func(name string) bool { return name != "null" }); i >= 0 {
			argument.Type, argument.Types = argument.Types[i], nil
		}
	}
	return schema
}
