package sidecar

import (
	"net/http"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// NoticeSilence makes the connections of an unused transport fail within 10 seconds when their server is gone. A program
// calls it for the default transport before Main, which leaves that variable of the process alone.
func NoticeSilence(t *http.Transport) { t.DialContext = deadpeer.Dial }
