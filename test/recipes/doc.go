// Package recipes tests the runtime image, "dapr run" in a container, and the recipes of docs/guide/servers.md. Linux
// namespaces replace a container engine, and the tests start and restart services as Compose and systemd would.
package recipes
