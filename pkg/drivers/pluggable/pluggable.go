// Package pluggable has the drivers of pluggable components. Such a component is a program of its own, in any
// language. It listens on a unix domain socket and has gRPC services for its building blocks.
package pluggable
