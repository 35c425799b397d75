package anthropic

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/conversation"
)

// appSchema returns the schema for the response, which may be empty.
func appSchema(in *contrib.Request) map[string]any {
	schema := maps.Clone(in.ResponseFormatAsJSONSchema)
	delete(schema, "name") // only the driver for OpenAI uses these
	delete(schema, "strict")
	return schema
}

// formats are the formats of strings that the API enforces.
var formats = []any{"date-time", "time", "date", "duration", "email", "hostname", "uri", "ipv4", "ipv6", "uuid"}

// closedSchema converts a JSON schema to the subset that the API enforces as a structured output. There,
// an object has no other properties than the listed ones. Constraints such as "minimum" become a part of
// the description. ok is false if the subset cannot express the schema, such as an object with any keys.
func closedSchema(value any) (closed map[string]any, ok bool) {
	schema, _ := value.(map[string]any)
	closed, ok = make(map[string]any), len(schema) > 0
	inner := func(v any) any {
		c, fits := closedSchema(v)
		ok = ok && fits
		return c
	}
	hints := make(map[string]any)
	for key, v := range schema {
		switch key {
		case "type", "required", "enum", "const", "description", "title", "$ref":
			closed[key] = v
		case "items":
			closed[key] = inner(v)
		case "properties", "$defs", "definitions":
			named, _ := v.(map[string]any)
			all := make(map[string]any, len(named))
			for name, s := range named {
				all[name] = inner(s)
			}
			closed[key] = all
		case "anyOf", "oneOf", "allOf":
			list, _ := v.([]any)
			ok = ok && (key != "allOf" || len(list) == 1) // no value fits two closed objects
			all := make([]any, len(list))
			for i, s := range list {
				all[i] = inner(s)
			}
			closed[strings.Replace(key, "oneOf", "anyOf", 1)] = all
		case "additionalProperties", "patternProperties":
			ok = ok && v == false
		case "$schema":
		default:
			if key == "format" && slices.Contains(formats, v) {
				closed[key] = v
			} else {
				hints[key] = v
			}
		}
	}
	if isObject(schema) {
		properties, _ := schema["properties"].(map[string]any)
		ok = ok && len(properties) > 0
		closed["additionalProperties"] = false
	}
	if len(hints) > 0 {
		description, _ := closed["description"].(string)
		text, _ := json.Marshal(hints) // it was read from JSON
		closed["description"] = strings.TrimSpace(description + " " + string(text))
	}
	return closed, ok
}

func isObject(schema map[string]any) bool {
	types, _ := schema["type"].([]any)
	return schema["type"] == "object" || slices.Contains(types, any("object")) || schema["properties"] != nil
}
