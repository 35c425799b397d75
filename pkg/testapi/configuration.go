package testapi

// ConfigurePath takes Items. It is a route of the local service.
const ConfigurePath = "/configure"

// Items are written into the stand-in for Redis that replaces a configuration store.
type Items struct {
	// Port is that of the stand-in.
	Port   int               `json:"port"`
	Values map[string]string `json:"values"`
}
