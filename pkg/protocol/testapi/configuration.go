package testapi

// ConfigurePath takes Items. It is a route of the local service.
const ConfigurePath = "/configure"

// Items are written into the embedded Redis that replaces a configuration store.
type Items struct {
	// Port is the TCP port of the embedded Redis.
	Port   int               `json:"port"`
	Values map[string]string `json:"values"`
}
