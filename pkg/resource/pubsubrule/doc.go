// Package pubsubrule reads what users write about publish and subscribe: routing rules and their targets, limits,
// broadcasts and topic scopes. The sidecar and "dapr lint" share it.
package pubsubrule
