package retrieval

import (
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// The operations of a Change.
const (
	OpWrite  = "write"
	OpDelete = "delete"
)

// maxLogged is how many rejections a block logs at once. After that, it logs one a minute.
const maxLogged = 10

// Change is a request that writes or deletes items.
type Change struct {
	Store, Collection, Operation string
	// IDs identify the items. They are empty for a filter, or if the request cannot be decoded.
	IDs []string
}

// Rejections counts, logs and reports the changes that a block rejects, because an app may overlook that. Failures of a
// store itself are left to package outbound. It is safe for concurrent use.
type Rejections struct {
	namespace string
	declared  func(store string) bool
	symptoms  *diagnostics.Recorder
	items     *prometheus.CounterVec
	log       *slog.Logger
	logLimit  *rate.Limiter
}

// NewRejections registers the metric of a block. rules may be nil. declared reports whether a store exists.
func NewRejections(block, namespace string, declared func(store string) bool, rules *resiliency.Rules, m *telemetry.Metrics, log *slog.Logger) *Rejections {
	r := &Rejections{namespace: namespace, declared: declared, log: log, logLimit: rate.NewLimiter(rate.Every(time.Minute), maxLogged)}
	if rules != nil {
		r.symptoms = rules.Symptoms
	}
	r.items = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "dapr_component_" + block + "_rejected_total",
		Help: "The number of items that the " + block + " API has refused to write or delete.",
	}, []string{"component", "namespace", "operation"})
	m.MustRegister(r.items)
	return r
}

// Record notes the outcome of a change: the failed items of its response, or its error.
func (r *Rejections) Record(c Change, failed []*proto119.FailedItem, err error) {
	subject := symptom.Subject{Kind: symptom.Rejected, Name: c.Store, Topic: c.Collection, Reason: c.Operation}
	count, id := max(len(c.IDs), 1), ""
	switch {
	case err != nil:
		if status := apierror.From(err).HTTP; status != http.StatusBadRequest && status != http.StatusNotFound {
			return
		}
	case len(failed) > 0:
		// With its ID, an item that keeps failing is noticed among other writes that work.
		count, id = len(failed), failed[0].GetId()
		err = fmt.Errorf("%d of %d items failed, the first with the ID %.100q: %s", count, len(c.IDs), id, failed[0].GetError().GetMessage())
	default:
		r.symptoms.Record(subject, "", nil)
		for _, id := range c.IDs {
			r.symptoms.Record(subject, id, nil)
		}
		return
	}
	r.symptoms.Record(subject, id, err)
	if r.declared(c.Store) { // callers must not create labels
		r.items.WithLabelValues(c.Store, r.namespace, c.Operation).Add(float64(count))
	}
	if r.logLimit.Allow() {
		r.log.Warn(fmt.Sprintf("A %s in %.100q of the store %.100q was rejected", c.Operation, c.Collection, c.Store), "error", fmt.Sprintf("%.500s", err))
	}
}

// of returns a Body.Rejected.
func (r *Rejections) of(operation string) func(store, collection string, err error) {
	return func(store, collection string, err error) {
		r.Record(Change{Store: store, Collection: collection, Operation: operation}, nil, err)
	}
}
