package sidecar

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// serverPause is the least time between two rounds of questions to the servers, however often the metrics are read.
	serverPause = 5 * time.Second
	// backlogTimeout is the time in which the brokers must have counted all backlogs.
	backlogTimeout = 4 * time.Second
)

// serverMetrics has the metrics for which the sidecar must ask the servers of its components. A scrape gets the results
// of the last round and starts the next, so a server that hangs cannot make it time out. Without scrapes, nothing is asked.
type serverMetrics struct {
	sidecar                      *Sidecar
	up, missing, memory, backlog *prometheus.Desc
	// wanted has a value if a scrape has happened since the last round began.
	wanted chan struct{}
	last   atomic.Pointer[[]prometheus.Metric]
}

var _ block.Worker = (*serverMetrics)(nil)

func (s *Sidecar) newServerMetrics() *serverMetrics {
	describe := func(name, help, label string) *prometheus.Desc {
		return prometheus.NewDesc("dapr_component_"+name, help, []string{"component", label}, prometheus.Labels{"namespace": cmp.Or(s.o.Namespace, "default")})
	}
	m := &serverMetrics{
		sidecar: s,
		up:      describe("server_up", "1 if the server of the component responds.", "server"),
		missing: describe("server_table_missing", "1 if the server has lost the table of the component.", "server"),
		memory:  describe("server_memory_used_ratio", "The used share of the memory at which the server refuses writes.", "server"),
		backlog: describe("pubsub_backlog_age_seconds", "The age of the oldest event that the subscription has not acknowledged.", "topic"),
		wanted:  make(chan struct{}, 1),
	}
	m.last.Store(new([]prometheus.Metric))
	s.metrics.MustRegister(m)
	return m
}

// Describe implements prometheus.Collector.
func (m *serverMetrics) Describe(to chan<- *prometheus.Desc) {
	for _, description := range []*prometheus.Desc{m.up, m.missing, m.memory, m.backlog} {
		to <- description
	}
}

// Collect implements prometheus.Collector.
func (m *serverMetrics) Collect(to chan<- prometheus.Metric) {
	select {
	case m.wanted <- struct{}{}:
	default:
	}
	for _, metric := range *m.last.Load() {
		to <- metric
	}
}

// Work implements block.Worker.
func (m *serverMetrics) Work(ctx context.Context) {
	ctx = symptom.MarkIntrospection(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wanted:
		}
		m.last.Store(new(m.ask(ctx)))
		backoff.Sleep(ctx, serverPause)
	}
}

func (m *serverMetrics) ask(ctx context.Context) (all []prometheus.Metric) {
	add := func(description *prometheus.Desc, value float64, labels ...string) {
		// Only a name that is not UTF-8 causes an error.
		if metric, err := prometheus.NewConstMetric(description, prometheus.GaugeValue, value, labels...); err == nil {
			all = append(all, metric)
		}
	}
	for _, server := range m.sidecar.risks.Servers(ctx) {
		add(m.up, oneIf(server.Down == ""), server.Component, server.Product)
		add(m.missing, oneIf(server.MissingTable != ""), server.Component, server.Product)
		add(m.memory, server.MemoryShare, server.Component, server.Product)
	}
	ctx, cancel := context.WithTimeout(ctx, backlogTimeout)
	defer cancel()
	for subscription, age := range m.sidecar.events.BacklogAges(ctx) {
		add(m.backlog, age.Seconds(), subscription.PubSub, subscription.Topic)
	}
	return all
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

// serverReport asks the servers of the components.
func (s *Sidecar) serverReport(ctx context.Context) symptom.ServerReport {
	servers := s.risks.Servers(ctx)
	for i := range servers {
		servers[i].Down = s.symptoms.Shown(servers[i].Down)
	}
	return symptom.ServerReport{Servers: servers}
}
