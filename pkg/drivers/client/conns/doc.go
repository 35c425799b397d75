// Package conns keeps a driver's connections usable. It waits at a server's connection limit, drops connections to a
// server that hangs, and replaces a client that has lost its servers.
package conns
