package symptom

import "time"

// This file has what a client needs to know of a sidecar beyond Dapr's metadata, if it has only its address.

// ProcessQuery makes the route of the symptoms respond with an ProcessInfo. A sidecar of an earlier release ignores it, so its
// response reads as the zero ProcessInfo.
const ProcessQuery = "only=process"

// ProcessInfo describes the process of a sidecar.
type ProcessInfo struct {
	Namespace string    `json:"namespace"`
	Started   time.Time `json:"started"`
}
