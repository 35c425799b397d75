package telemetry

import (
	"regexp"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// This file rewrites the label values of metrics with regular expressions: spec.metrics.rules of a Configuration.

// RelabelRules are the replacements for each metric, by its full name. Nil changes nothing.
type RelabelRules map[string][]replacement

type replacement struct {
	label   string
	pattern *regexp.Regexp
	with    string
}

// Add makes the rules replace each match of the pattern in a label of a metric. The new text can refer to
// groups, as in "${1}". As in Dapr, the metric's name may lack the prefix dapr_ and have slashes for underscores.
// The replacements of a label apply in the order of the calls.
func (r RelabelRules) Add(metric, label string, pattern *regexp.Regexp, with string) {
	metric = "dapr_" + strings.TrimPrefix(strings.NewReplacer("/", "_", ".", "_").Replace(metric), "dapr_")
	r[metric] = append(r[metric], replacement{label, pattern, with})
}

// Value returns the value of a label after its replacements. An empty value stays, because it means that the label is absent.
func (r RelabelRules) Value(metric, label, value string) string {
	if value == "" {
		return ""
	}
	for _, one := range r[metric] {
		if one.label == label {
			value = one.pattern.ReplaceAllString(value, one.with)
		}
	}
	return value
}

// Apply rewrites the labels of gathered metrics, and adds up the series whose labels become equal.
func (r RelabelRules) Apply(families []*dto.MetricFamily) {
	for _, family := range families {
		if len(r[family.GetName()]) == 0 {
			continue
		}
		first := make(map[string]*dto.Metric)
		family.Metric = slices.DeleteFunc(family.Metric, func(m *dto.Metric) bool {
			var key strings.Builder
			labels := make([]*dto.LabelPair, len(m.GetLabel())) // the old pairs belong to the collector
			for i, l := range m.GetLabel() {
				labels[i] = &dto.LabelPair{Name: l.Name, Value: new(r.Value(family.GetName(), l.GetName(), l.GetValue()))}
				key.WriteString(labels[i].GetValue() + "\xff") // no valid label has this byte
			}
			m.Label = labels
			sum, seen := first[key.String()]
			if seen {
				add(sum, m)
			} else {
				first[key.String()] = m
			}
			return seen
		})
	}
}

// add adds a series to another one of the same metric. It replaces the parts of sum, which a collector may own.
func add(sum, m *dto.Metric) {
	switch {
	case m.Counter != nil:
		sum.Counter = &dto.Counter{Value: new(sum.GetCounter().GetValue() + m.GetCounter().GetValue())}
	case m.Gauge != nil:
		sum.Gauge = &dto.Gauge{Value: new(sum.GetGauge().GetValue() + m.GetGauge().GetValue())}
	case m.Histogram != nil:
		a, b := sum.GetHistogram(), m.GetHistogram()
		sum.Histogram = &dto.Histogram{SampleCount: new(a.GetSampleCount() + b.GetSampleCount()), SampleSum: new(a.GetSampleSum() + b.GetSampleSum())}
		for i, bucket := range a.GetBucket() {
			sum.Histogram.Bucket = append(sum.Histogram.Bucket, &dto.Bucket{
				UpperBound: bucket.UpperBound, CumulativeCount: new(bucket.GetCumulativeCount() + b.GetBucket()[i].GetCumulativeCount()),
			})
		}
	}
}
