package instances

import "encoding/json"

// The request that pauses the app of a sidecar is PUT PausePath?stop=WHAT&wait=DURATION, with the key
// in PauseHeader. The response comes when the app has finished its running work, or after the duration.
// DELETE ends the pause.
const (
	PausePath   = "/v1.0-alpha1/pause"
	PauseHeader = "Dapr-Pause-Key"
	// PauseEvents is a value of stop: the sidecar ends its subscriptions and input bindings.
	PauseEvents = "events"
	// PauseCalls is a value of stop: the sidecar treats the app as if it did not listen.
	PauseCalls = "calls"
)

// PauseEntry is the key of the Pause in Instance.Extended. It is not a part of the sidecar's metadata.
const PauseEntry = "dapr.io/pause"

// Pause tells how to pause the app of a sidecar.
type Pause struct {
	// Network ("tcp" or "unix") and Address locate the HTTP API.
	Network string `json:"network"`
	Address string `json:"address"`
	// Key takes the place of the API token. Only the user of the sidecar can read it.
	Key string `json:"key"`
}

// SetPause announces that the sidecar takes requests to pause.
func (r *Registration) SetPause(p Pause) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return r.SetExtended(PauseEntry, string(text))
}

// Pause returns how to pause the app. ok is false if the sidecar is still starting, or too old.
func (i Instance) Pause() (p Pause, ok bool) {
	err := json.Unmarshal([]byte(i.Extended[PauseEntry]), &p)
	return p, err == nil
}
