// Package podapi has the names in pods and other Kubernetes objects on which the injector, the sidecar and the CLI
// agree.
package podapi
