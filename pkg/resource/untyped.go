package resource

// MCPServer declares a server of the Model Context Protocol.
type MCPServer struct {
	Header
	// Spec declares the server. The sidecar does not check it.
	Spec map[string]any `json:"spec"`
}

func (s *MCPServer) validate(d *decoder) { d.require("spec", len(s.Spec) > 0) }
