package symptom

// ServersQuery makes the route of the symptoms ask the servers of the components, and respond with a ServerReport. A
// sidecar of an earlier release ignores it, so its response has nil as Servers.
const ServersQuery = "only=servers"

// AskServersVariable is the variable that lets each scrape of a sidecar's metrics ask its servers. That is not the
// default, because it keeps a serverless database from pausing.
const AskServersVariable = "DAPR_METRICS_ASK_SERVERS"

// ServerReport has an entry for each component whose driver can ask its server.
type ServerReport struct {
	Servers []Server `json:"servers"`
}

// Server is the state of a component's server, as one sidecar sees it.
type Server struct {
	Component string `json:"component"`
	// Product is "postgres" or "redis".
	Product string `json:"product"`
	// Down says why the server cannot be used, or is "".
	Down string `json:"down,omitempty"`
	// MissingTable names a table of the component that no longer exists, or is "".
	MissingTable string `json:"missingTable,omitempty"`
	// MemoryShare is the used share of the memory at which the server refuses writes, or 0 without such a limit.
	MemoryShare float64 `json:"memoryShare,omitempty"`
}
