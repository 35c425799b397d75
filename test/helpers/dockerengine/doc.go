// Package dockerengine starts a real Docker engine for a test, and registries for it. It needs Linux, root and
// ".ci/deps docker".
//
// The engine has network, mount and PID namespaces of its own, and its network has no way out. Clients reach it through
// a socket file, from any network. As with Docker Desktop, its 127.0.0.1 is not the test's.
package dockerengine
