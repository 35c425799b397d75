package dashboard

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubetest"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
)

func logged(app string, at time.Time, text string) source.LogLine {
	return source.LogLine{App: app, Time: at, Text: text}
}

// shown writes a match as [text], context as (text), and a gap as --.
func shown(lines []logLine) (all []string) {
	for _, l := range lines {
		text := l.Before
		if l.Context {
			text = "(" + text + ")"
		} else if l.Match != "" {
			text += "[" + l.Match + "]" + l.After
		}
		if l.Gap {
			all = append(all, "--")
		}
		all = append(all, text)
	}
	return all
}

func TestASearchHasTheContextOfItsOwnApp(t *testing.T) {
	f := &logsearch.Filter{Search: logsearch.For("hat"), Origin: "app", Context: 1}
	for i, text := range []string{"1", "2", "a Hat", "3", "4", "hat", "5", "6", "7", "hat"} {
		f.Add(logged("shop", time.Unix(int64(i), 0), "== APP - shop == "+text))
		f.Add(logged("shop", time.Unix(int64(i), 0), "== DAPR == hat"))
		f.Add(logged("stock", time.Unix(int64(i), 0), "== APP == scarf"))
	}
	assert.Equal(t, []string{"--", "(2)", "a [Hat]", "(3)", "(4)", "[hat]", "(5)", "--", "(7)", "[hat]"}, shown(take(f).Lines))
	f.Add(logged("shop", time.Unix(20, 0), "== APP == 8"))
	assert.Equal(t, []string{"(8)"}, shown(take(f).Lines))
}

func TestASearchCannotSpellOutASecret(t *testing.T) {
	const line = "== DAPR == cannot reach postgres://me:swordfish@db"
	f := &logsearch.Filter{Search: logsearch.For("sword"), Context: 1}
	f.Add(logged("shop", time.Time{}, line))
	require.Empty(t, take(f).Lines)
	f.Add(logged("shop", time.Time{}, "== APP == sword"))
	lines := shown(take(f).Lines)
	require.Len(t, lines, 3)
	require.NotContains(t, lines[1], "swordfish", "nor does the context")
}

func TestMergedLogsKeepTheLatestLines(t *testing.T) {
	f := new(logsearch.Filter)
	for first, app := range []string{"even", "odd"} {
		for i := first; i < 5*logsearch.MaxBatch; i += 2 {
			f.Add(logged(app, time.Unix(int64(i), 0), fmt.Sprint("== APP == ", i)))
		}
	}
	batch := take(f)
	require.Len(t, batch.Lines, logsearch.MaxBatch)
	assert.Equal(t, 4*logsearch.MaxBatch, batch.Skipped)
	assert.Equal(t, []string{"4000", "4001"}, shown(batch.Lines[:2]))

	f.Add(logged("odd", time.Time{}, "== APP == "+strings.Repeat("s", 3*logsearch.MaxLine)))
	assert.Equal(t, []string{strings.Repeat("s", logsearch.MaxLine-len("== APP == ")) + "…"}, shown(take(f).Lines))
}

func TestLevels(t *testing.T) {
	for text, want := range map[string]logsearch.Level{
		`time="2026-01-01T00:00:01Z" level=warning msg="an ERROR"`: logsearch.Warn,
		`{"level":"error","msg":"x"}`:                              logsearch.Error,
		`{"level":50,"msg":"x"}`:                                   logsearch.Error,
		`{"severity": "WARNING"}`:                                  logsearch.Warn,
		"2026-01-01 INFO retrying after an ERROR":                  logsearch.Info,
		"ERROR:root:no stock":                                      logsearch.Error,
		"fail: Shop.Orders[0]":                                     logsearch.Error,
		"java.lang.IllegalStateException: no stock":                logsearch.Error,
		"Traceback (most recent call last):":                       logsearch.Error,
		"found no error":                                           logsearch.Info,
	} {
		f := new(logsearch.Filter)
		f.Add(logged("shop", time.Time{}, text))
		assert.Equal(t, want, take(f).Lines[0].Level, text)
	}
	f := &logsearch.Filter{Level: logsearch.Error}
	for _, line := range []string{"APP == TypeError: x", "DAPR == fine", "APP ==     at order", "APP == WARN low", "APP ==  stock"} {
		f.Add(logged("shop", time.Time{}, "== "+line))
	}
	assert.Equal(t, []string{"TypeError: x", "    at order"}, shown(take(f).Lines))
}

func TestRoutineLinesAreHiddenUnlessAskedFor(t *testing.T) {
	ended := func(id, status string) string {
		return `Workflow Actor '` + id + `': workflow completed with status 'ORCHESTRATION_STATUS_` + status + `' workflowName 'order'`
	}
	sidecar := func(text string) string {
		return fmt.Sprintf(`== DAPR == time="x" level=info msg=%q app_id=shop`, text)
	}
	routine := []string{
		sidecar(ended("a1", "COMPLETED")),
		sidecar(ended(`a1\'s`, "COMPLETED")),
		`== DAPR == {"level":"info","msg":"` + ended("a1", "COMPLETED") + `"}`,
		"== APP == 2026-01-31T12:00:00.000Z INFO [DurableTask, OrchestrationExecutor] a1: Returning 1 action(s)",
		"== APP == 2026-01-31T12:00:00.000Z INFO [Workflow, OrchestrationExecutor] a1: Returning 1 action(s)",
		"== APP == 2026-01-31 12:00:00.000 durabletask-worker INFO: a1: Orchestration completed with status: COMPLETED",
	}
	others := []string{
		sidecar(ended("a1", "FAILED")),
		sidecar(ended("a1", "TERMINATED")),
		sidecar(`a firing of the job "a1" is skipped`),
		"== APP == 2026-01-31T12:00:00.000Z ERROR [DurableTask, Worker] a1: An error occurred",
		"== APP == 2026-01-31T12:00:00.000Z INFO [Workflow, Checkout, a1] the workflow's own line",
		"== APP == INFO " + ended("a1", "COMPLETED"),
	}
	s := newTestServer(t, Options{})
	load := func(query string, lines []string) (logBatch, *request) {
		r := s.newRequest(httptest.NewRequest(http.MethodGet, "/logs?"+query, nil))
		f, err := newLogFilter(t.Context(), r)
		require.NoError(t, err)
		for _, line := range lines {
			f.Add(logged("shop", time.Unix(1, 0), line))
		}
		return take(f), r
	}
	batch, r := load("", routine)
	assert.Empty(t, batch.Lines)
	assert.Contains(t, s.render("logs-lines", loaded{r, batch}), "all routine")
	batch, _ = load("at=1970-01-01T00:00:01Z", routine)
	assert.Empty(t, batch.Lines)
	batch, _ = load("", others)
	assert.Len(t, batch.Lines, len(others))
	for _, query := range []string{"routine=1", "q=a1", "at=1970-01-01T00:00:01Z&routine=1"} {
		batch, _ = load(query, routine)
		assert.Len(t, batch.Lines, len(routine), query)
	}
}

func TestLinksToTraces(t *testing.T) {
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	for _, text := range []string{"trace_id=" + id, `{"traceId": "` + id + `"}`, "got 00-" + id + "-00f067aa0ba902b7-01"} {
		assert.Equal(t, "trace?id="+id, logLine{Before: text[:20], Match: text[20:]}.Trace().Link, text)
	}
	assert.Nil(t, logLine{Before: "md5 " + id}.Trace())
	assert.Nil(t, logLine{Before: "trace_id=" + strings.Repeat("0", 32)}.Trace())
	assert.Equal(t, "traces?app=shop&page=1025-0", logLine{App: "shop", Level: logsearch.Warn, Time: time.Unix(1, 0)}.Trace().Link)
}

func TestLogsOfPods(t *testing.T) {
	server := kubetest.New(t)
	for _, id := range []string{"cart", "stock"} {
		var log strings.Builder
		for i := range logsearch.LinesAfter {
			fmt.Fprintf(&log, "time=\"x\" level=info msg=\"line %d.\" app_id=%s\n", i, id)
		}
		server.AddCrashedPod("default", id, "KeyError: <b>"+id+"\n", log.String())
	}
	s := newTestServer(t, Options{})
	var err error
	s.source.Cluster, err = kubernetes.Connect(kubernetes.Options{Kubeconfig: server.Kubeconfig})
	require.NoError(t, err)
	first := func(query string) (batch logBatch) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := s.newRequest(httptest.NewRequest(http.MethodGet, "/logs?"+query, nil))
		require.NoError(t, followLog(ctx, r, func(data any) {
			page := s.render("logs-lines", loaded{r, data})
			assert.Contains(t, page, "<i>stock-1</i>")
			assert.NotContains(t, page, "<b>stock")
			batch = data.(logBatch)
			cancel()
		}))
		return batch
	}
	batch := first("id=stock&q=line+11.&context=1")
	assert.Equal(t, []string{"--", "(INFO line 10.)", "INFO [line 11.]", "(INFO line 12.)"}, shown(batch.Lines))
	assert.Equal(t, []string{"KeyError: <b>cart", "KeyError: <b>stock"}, shown(first("from=app").Lines), "the runs before the crashes")

	batch = first("at=2026-01-01T00:00:10Z")
	require.Len(t, batch.Earlier, source.LinesBefore)
	require.Len(t, batch.Lines, logsearch.LinesAfter)
	assert.Equal(t, logLine{App: "cart", Pod: "cart-1", Origin: "sidecar", Time: kubetest.LogStart.Add(10 * time.Second), Before: "INFO line 10."}, batch.Lines[0])
	assert.Equal(t, "stock", batch.Lines[1].App)
}

func FuzzLogLine(f *testing.F) {
	f.Add(`== DAPR == time="x" level=error msg="a \" b" trace_id=4bf92f3577b34da6a3ce929d0e0e4736`, "A \"")
	f.Add("\xff password=a", "\xff")
	f.Fuzz(func(t *testing.T, line, search string) {
		filter := &logsearch.Filter{Search: logsearch.For(search)}
		filter.Add(logged("shop", time.Unix(1, 0), line))
		for _, l := range take(filter).Lines {
			assert.Equal(t, search == "", l.Match == "")
			if to := l.Trace(); to != nil {
				assert.Regexp(t, `^traces?\?[\w=&-]+$`, to.Link)
			}
		}
	})
}
