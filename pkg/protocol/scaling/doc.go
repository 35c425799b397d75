// Package scaling has the protocols of autoscaling: the demand of apps that KEDA reads, and which apps start when they
// are called.
package scaling
