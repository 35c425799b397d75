package apierror

import "github.com/prometheus/client_golang/prometheus"

// Counter counts the errors that the API returns. A nil Counter does nothing.
type Counter struct {
	total *prometheus.CounterVec
}

// NewCounter registers dapr_error_code_total.
func NewCounter(reg prometheus.Registerer) *Counter {
	c := &Counter{total: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "dapr_error_code_total",
		Help: "Errors returned by the API, by code.",
	}, []string{"error_code", "category"})}
	reg.MustRegister(c.total)
	return c
}

// Count adds one error. category is the kind of operation that failed, such as
// "state".
func (c *Counter) Count(category, code string) {
	if c != nil {
		c.total.WithLabelValues(code, category).Inc()
	}
}
