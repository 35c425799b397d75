package service

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// Health records which parts of a service are not ready, and why. The zero value
// is ready. It is safe for concurrent use.
type Health struct {
	mu      sync.Mutex
	reasons map[string]string
}

// Set records why a part is not ready. An empty reason marks it as ready.
func (h *Health) Set(part, reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if reason == "" {
		delete(h.reasons, part)
		return
	}
	if h.reasons == nil {
		h.reasons = make(map[string]string)
	}
	h.reasons[part] = reason
}

// NotReady lists the parts that are not ready, each as "part: reason".
func (h *Health) NotReady() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var list []string
	for _, part := range slices.Sorted(maps.Keys(h.reasons)) {
		list = append(list, part+": "+h.reasons[part])
	}
	return list
}

// ServeHTTP responds with 200 when every part is ready, else 500 with the reasons.
//
// With the query probe=liveness it always responds with 200, because a restart does not help a service that waits for
// another one. That is no path of its own, so that the chart's probe also works with an image that lacks it.
func (h *Health) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	liveness := r.URL.Query().Get("probe") == "liveness"
	if list := h.NotReady(); len(list) > 0 && !liveness {
		http.Error(w, "not ready: "+strings.Join(list, "; "), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, "ok")
}

// gauge returns the readiness of the named service as a metric.
func (h *Health) gauge(name string) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dapr_control_plane_ready", Help: "1 while this replica is ready, else 0.", ConstLabels: prometheus.Labels{"control_plane": name},
	}, func() float64 {
		if len(h.NotReady()) > 0 {
			return 0
		}
		return 1
	})
}
