// Package managedby names the label on objects that the command line creates outside a Helm release.
// Code that only writes manifests imports it without a Kubernetes client.
package managedby

// The key and the value of the label.
const (
	Label = "app.kubernetes.io/managed-by"
	Value = "dapr-cli"
)
