// Package installation finds and recognizes the control plane in a cluster: the one that our Helm chart has installed, Dapr's,
// or one that "dapr migrate" is still replacing. All of them have the same names.
package installation

// ControlPlaneSelector selects the control plane's Deployments, StatefulSets and pods.
const ControlPlaneSelector = "app.kubernetes.io/part-of=dapr"
