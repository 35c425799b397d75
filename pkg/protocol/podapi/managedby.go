package podapi

// This file names the label on objects that the command line creates outside a Helm release.
// Code that only writes manifests imports it without a Kubernetes client.

// The key and the value of the label.
const (
	ManagedByLabel = "app.kubernetes.io/managed-by"
	ManagedByValue = "dapr-cli"
)
