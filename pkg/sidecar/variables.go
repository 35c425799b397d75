package sidecar

import "strconv"

// withOwnVariables adds to the environment what Dapr's sidecar tells a Configuration about itself, such as ${APP_PORT}
// in a health check for Consul. Before the ports are open, s is nil and the values are provisional.
func withOwnVariables(env LookupEnv, o *Options, s *Sidecar) LookupEnv {
	ports := map[string]int{
		"APP_PORT": o.AppPort, "DAPR_HTTP_PORT": o.HTTPPort, "DAPR_GRPC_PORT": o.GRPCPort, "DAPR_PORT": o.InternalPort,
		"DAPR_METRICS_PORT": o.MetricsPort, "DAPR_PROFILE_PORT": o.ProfilePort,
	}
	if s != nil {
		l := s.listeners
		for name, port := range map[string]int{
			"DAPR_HTTP_PORT": portOf(l.http...), "DAPR_GRPC_PORT": portOf(l.grpc...), "DAPR_PORT": portOf(l.internal),
			"DAPR_METRICS_PORT": portOf(l.metrics), "DAPR_PROFILE_PORT": portOf(l.profile),
		} {
			if port != 0 {
				ports[name] = port
			}
		}
	}
	return func(name string) (string, bool) {
		if value, set := env(name); set {
			return value, true
		}
		switch {
		case name == "APP_ID":
			return o.AppID, true
		case name == "HOST_ADDRESS" && s != nil:
			return s.announcedAddress(), true
		case name == "HOST_ADDRESS":
			return "127.0.0.1", true
		}
		port, known := ports[name]
		return strconv.Itoa(port), known
	}
}
