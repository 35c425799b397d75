// Package recipes tests the runtime image, "dapr run" in a container, and the recipes of docs/guide/servers.md. The
// recipe for Compose runs under a Docker engine. The other tests use Linux namespaces, and restart services as systemd would.
package recipes
