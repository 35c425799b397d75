package httpapi

import (
	"encoding/json"
	"net/http"
)

// WriteJSON writes v as JSON. It sets the Content-Type to application/json if
// there is none yet. If v cannot be encoded, it writes nothing and returns the
// error.
func WriteJSON(w http.ResponseWriter, status int, v any) error {
	body, ok := v.(json.RawMessage)
	if !ok {
		var err error
		if body, err = json.Marshal(v); err != nil {
			return err
		}
	}
	h := w.Header()
	if _, set := h["Content-Type"]; !set {
		h.Set("Content-Type", "application/json")
	}
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client has disconnected
	return nil
}

// Empty responds with 204: success without a value.
func Empty(w http.ResponseWriter) error {
	w.WriteHeader(http.StatusNoContent)
	return nil
}
