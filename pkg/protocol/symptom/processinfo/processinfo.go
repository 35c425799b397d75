// Package processinfo has what a client needs to know of a sidecar beyond Dapr's metadata, if it has only its address.
package processinfo

import "time"

// Query makes the route of the symptoms respond with an Info. A sidecar of an earlier release ignores it, so its
// response reads as the zero Info.
const Query = "only=process"

// Info describes the process of a sidecar.
type Info struct {
	Namespace string    `json:"namespace"`
	Started   time.Time `json:"started"`
}
