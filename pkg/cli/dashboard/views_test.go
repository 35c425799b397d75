package dashboard

import (
	"encoding/json"
	"html/template"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/tracetree"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func TestWaterfallHasEachSpanOnce(t *testing.T) {
	failed := map[string]string{zipkin.ErrorTag: ""}
	trace := newTrace([]zipkin.Span{
		{ID: "late", ParentID: "root", Timestamp: 60, Duration: 40},
		{ID: "root", ParentID: "missing", Timestamp: 10, Duration: 90, Tags: failed},
		{ID: "cause", ParentID: "early", Timestamp: 70, Duration: 5, Tags: failed},
		{ID: "early", ParentID: "root", Timestamp: 20, Duration: 60},
		{ID: "hen", ParentID: "egg", Timestamp: 30},
		{ID: "egg", ParentID: "hen", Timestamp: 110},
	})
	var ids []string
	var depths []int
	for _, s := range trace.Spans {
		ids, depths = append(ids, s.ID), append(depths, s.Depth)
	}
	require.Equal(t, []string{"root", "early", "cause", "late", "hen", "egg"}, ids)
	require.Equal(t, []int{0, 1, 2, 1, 0, 1}, depths)
	require.Equal(t, "cause", trace.Cause.ID)
	require.Equal(t, stretch{From: 50, To: 90}, trace.Spans[3].Bar)
	require.Equal(t, stretch{From: 99.5, To: 100}, trace.Spans[5].Bar)
}

func TestSpanTitles(t *testing.T) {
	for want, z := range map[string]zipkin.Span{
		"Invoke prices /price/hat":  {Name: "CallLocal/prices/price/hat", Kind: "CLIENT"},
		"Handle /price":             {Name: "calllocal/prices/price", Kind: "SERVER"},
		"Actor Cart: add":           {Name: "CallActor/Cart/add"},
		"Receive from eu/orders":    {Name: "pubsub/eu/orders"},
		"Activity a/b":              {Name: "activity||a/b"},
		"Get state Stock/hat (db)":  {Name: "/v1.0/state/db/stock/hat", Tags: map[string]string{"dapr.api": "GET /v1.0/state/db/Stock/hat"}},
		"Get state query (db)":      {Name: "/", Tags: map[string]string{"dapr.api": "GET /v1.0/state/db/query"}},
		"Query state (db)":          {Name: "/", Tags: map[string]string{"dapr.api": "POST /v1.0-alpha1/state/db/query"}},
		"Start workflow":            {Name: "/", Tags: map[string]string{"dapr.api": "POST /v1.0-alpha1/workflow-instances"}},
		"Workflow w1: purge":        {Name: "/", Tags: map[string]string{"dapr.api": "POST /v1.0-alpha1/workflow-instances/w1/purge"}},
		"POST lock/db":              {Name: "/", Tags: map[string]string{"dapr.api": "POST /v1.0-alpha1/lock/db"}},
		"Try lock (db)":             {Name: "/", Tags: map[string]string{"dapr.api": "/dapr.proto.runtime.v1.Dapr/TryLockAlpha1", "db.name": "db"}},
		"/v1.0/state/of/the/app":    {Name: "/v1.0/state/of/the/app"},
		"SELECT a||b FROM x/pubsub": {Name: "SELECT a||b FROM x/pubsub"},
	} {
		require.Equal(t, want, (&span{Span: z}).Title())
	}
}

func TestASearchOfSpansSeesWhatThePageShows(t *testing.T) {
	s := &span{Span: zipkin.Span{Name: "pubsub/orders", Tags: map[string]string{zipkin.ErrorTag: "cannot reach postgres://me:swordfish@db"}}}
	for text, want := range map[string]bool{"RECEIVE from": true, "pubsub/o": true, "cannot reach": true, "sword": false, ".*": false} {
		require.Equal(t, want, tracetree.Has(s.Span, logsearch.For(text)), text)
	}
}

func TestOperandsCannotBecomeFlags(t *testing.T) {
	require.Equal(t, []string{"state", "get", "k", "--store", "s"}, arguments("state get", []string{"k"}, "--app-id", "", "--store", "s"))
	require.Equal(t, []string{"state", "set", "--store", "s", "--", "k", "-1"}, arguments("state set", []string{"k", "-1"}, "--store", "s"))
}

func TestValuesHaveNoNeedlessEscapes(t *testing.T) {
	for stored, shown := range map[string]string{
		`"\u003cb\u003e \u0026"`:      `"<b> &"`,
		`"\\u003c \\\u003c"`:          `"\\u003c \\<"`,
		`"\u0022\u001b"`:              `"\u0022\u001b"`,
		`"\u4f1a\u793E \ud83d\ude00"`: `"会社 😀"`,
		`"\ud83d\u00e9 \u202e\u005c"`: `"\ud83dé \u202e\u005c"`,
		`no JSON: \u003c`:             `no JSON: \u003c`,
	} {
		text, ok := editable([]byte(stored))
		require.True(t, ok)
		require.Equal(t, shown, text)
		require.Contains(t, formatted(stored), template.HTMLEscapeString(shown))
	}
}

func FuzzEditable(f *testing.F) {
	for _, seed := range []string{"{\"a\u202e\x7f\": [\"\U000e0001\\u001b\"]}", "plain\ttext", "a\r\nb", "\xff", "\nx", `"\\\u003c\\u003e"`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, ok := editable(data)
		if !ok {
			return
		}
		require.Equal(t, text, printable.Text(text), "the page would show other text")
		if text != string(data) && json.Unmarshal(data, new(any)) == nil {
			require.JSONEq(t, string(data), text)
		}
	})
}
