// Package chartlabel has the labels by which the CLI recognizes what the Helm chart has installed.
package chartlabel

// ControlPlane selects the control plane's Deployments, StatefulSets and pods.
const ControlPlane = "app.kubernetes.io/part-of=dapr"
