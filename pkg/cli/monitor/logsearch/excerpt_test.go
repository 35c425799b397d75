package logsearch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

func logOf(texts ...string) (log []source.LogLine) {
	for _, text := range texts {
		log = append(log, source.LogLine{Text: text})
	}
	return log
}

func TestLastLinesEndWithTheExit(t *testing.T) {
	log := logOf("== APP == starts", "== DAPR == waits", "== APP == KeyError: 'total'", "== DAPR == "+logs.ExitNote+"1", "== APP == starts")
	assert.Equal(t, []string{"starts", "KeyError: 'total'"}, LastLines(log, false))
	assert.Equal(t, []string{"starts"}, LastLines(append(log, log[3]), false), "the lines of an earlier start are left out")
	assert.Equal(t, []string{"starts", "waits"}, LastLines(log[:2], true))
}

func TestLastLinesKeepTheExceptionAboveALongStack(t *testing.T) {
	log := logOf(strings.Split(strings.Repeat("== APP == noise\n", 50)+"== APP == java.lang.IllegalStateException: no stock", "\n")...)
	for i := range 100 {
		log = append(log, logOf(fmt.Sprint("== APP == \tat ", i))...)
	}
	lines := LastLines(log, false)
	assert.Len(t, lines, maxExcerpt)
	assert.Contains(t, strings.Join(lines, "\n"), "no stock\n\tat 0\n\tat 1\n\tat 2\n\tat 3\n  …\n\tat 96")
}

func TestAnExceptionBeginsWithTheFirstError(t *testing.T) {
	f := new(Filter)
	for _, l := range logOf("a request", "Traceback (most recent call last):", "  File billing.py", "", "KeyError: 'total'") {
		f.Add(l)
	}
	lines := f.Take().Lines
	assert.Equal(t, []string{"Traceback (most recent call last):", "  File billing.py", "KeyError: 'total'"}, Exception(lines))
	assert.Equal(t, []string{"a request"}, Exception(lines[:1]))
}

func TestTheLinesOfATrace(t *testing.T) {
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	span := func(app, name string, begin, end int64) zipkin.Span {
		return zipkin.Span{TraceID: id, Name: name, Timestamp: begin * 1e6, Duration: (end - begin) * 1e6, LocalEndpoint: &zipkin.Endpoint{ServiceName: app}}
	}
	f := &Filter{During: PeriodsOf(
		span("orders", "orchestration||checkout", 10, 100), span("orders", "activity||charge", 50, 53), span("orders", "get", 51, 51),
		span("billing", "calllocal/billing/charges", 51, 52),
	)}
	for _, app := range []string{"orders", "Billing", "other"} {
		for _, second := range []int64{9, 10, 30, 50, 52, 53, 54, 100, 101} {
			f.Add(source.LogLine{App: app, Time: time.Unix(second, 0), Text: fmt.Sprint(app, second)})
		}
	}
	f.Add(source.LogLine{App: "orders", Time: time.Unix(70, 0), Text: id})
	var shown []string
	for _, l := range f.Take().Lines {
		shown = append(shown, l.Text())
	}
	assert.Equal(t, []string{"orders10", "orders50", "orders52", "Billing52", "orders53", id, "orders100"}, shown)
}
