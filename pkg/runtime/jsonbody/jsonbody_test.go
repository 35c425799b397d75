package jsonbody_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

type item struct {
	Key     string          `json:"key"`
	Value   json.RawMessage `json:"value"`
	Options struct {
		Concurrency string `json:"concurrency"`
	} `json:"options"`
}

type paging struct{ Limit int }

type request struct {
	paging
	Filter     map[string]any `json:"filter"`
	Data       any            `json:"data"`
	Operations []struct {
		Operation string `json:"operation"`
		Request   item   `json:"request"`
	} `json:"operations"`
}

var form = jsonbody.New(jsonbody.Rules{
	Conditions: []string{"filter"}, Content: []string{"data"}, Needed: []string{"operations.request"},
	NeededFor: map[string]string{"operations.request.value": "upsert"}, Accepted: []string{"sdk"},
}, request{})

func TestRejectedFields(t *testing.T) {
	for body, want := range map[string]string{
		`{"filtr": {"a": 1}}`:                                 `"filtr" is unknown: did you mean filter?`,
		`{"filtr": {}, "filtr": {"a": 1}}`:                    `"filtr" is unknown`,
		`{"filter": {"a": 1}, "where": {"a": 1}}`:             `"where" is unknown: did you mean filter?`,
		`{"filter": {"a": 1}, "FILTER": {}}`:                  `"filter" appears twice`,
		`{"filter": {"AND": [{"a": 1, "\u0061": 2}]}}`:        `"filter.AND[0].a" appears twice`,
		`{"operations": [{"request": {"filter": {"a": 1}}}]}`: `"operations[0].request.filter" is unknown: it belongs at the top level`,
		`{"payload": ""}`:                                     `did you mean data?`,
		`{"payload": 0}`:                                      `did you mean data?`,
		`{"operations": [{"request": {}}, {"key": "k"}]}`:     `"operations[1].key" is unknown, and request is missing: it belongs in operations.request`,
		`{"operations": [{"request": {}, "value": 1}]}`:       `"operations[0].value" is unknown: it belongs in operations.request`,

		`{"operations": [{"request": {"key": "k", "content": 1}, "operation": "upsert"}]}`: `and value is missing: the fields here are key, value, options`,
	} {
		_, err := form.Check([]byte(body))
		require.ErrorContains(t, err, want, body)
	}
	var many []string
	for i := range 1001 {
		many = append(many, fmt.Sprintf(`"field%d": 1`, i))
	}
	_, err := form.Check([]byte("{" + strings.Join(many, ",") + "}"))
	require.ErrorContains(t, err, "more than 1000 unknown fields")
}

func TestIgnoredFields(t *testing.T) {
	for body, want := range map[string]string{
		`{"LIMIT": 1, "sdk": {"x": 1}, "d\u0061ta": {"filter": "\\\"}", "x": 1, "x": 2}, "filters": null}`: ``,

		`{"filters": { }}`:          `the field "filters" is unknown, and is ignored: did you mean filter?`,
		`{"data": 1, "payload": 2}`: `the field "payload" is unknown, and is ignored: did you mean data?`,
		`{"limit": 1, "limit": 2}`:  `the field "Limit" appears twice`,
		`{"a\nb\u001b": [1]}`:       `the field "a\nb\x1b" is unknown, and is ignored`,

		`{"` + strings.Repeat("é", 1000) + `": 1}`:                                               `the field "` + strings.Repeat("é", 32) + `" is unknown, and is ignored`,
		`{"operations": [{"operation": "delete", "request": {"x": 1}}, {"request": {"x": -1}}]}`: `the field "operations.request.x" is unknown, and is ignored`,
		`{"operations": [{"request": {"concurrency": "first-write"}}]}`:                          `the field "operations.request.concurrency" is unknown, and is ignored: it belongs in operations.request.options`,
	} {
		ignored, err := form.Check([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, "["+want+"]", fmt.Sprint(ignored), body)
	}
}

func TestWarningsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		r := httptest.NewRequestWithContext(jsonbody.NewWarner(slog.New(slog.NewJSONHandler(&log, nil))).Attach(t.Context()), http.MethodPost, "/", nil)
		r.Pattern = "/v1.0/things/{name}"
		lines := func(names ...string) int {
			log.Reset()
			for _, name := range names {
				var plain item
				require.NoError(t, jsonbody.Unmarshal(r, fmt.Appendf(nil, `{"key": "k", %q: 1}`, name), &plain))
				require.Equal(t, "k", plain.Key)
			}
			return strings.Count(log.String(), "\n")
		}
		require.Equal(t, 1, lines("valeu", "valeu"))
		require.Contains(t, log.String(), `In a request to POST /v1.0/things/{name}, the field \"valeu\" is unknown, and is ignored: did you mean value?`)
		require.Equal(t, 19, lines(strings.Split("abcdefghijklmnopqrstuvwxyz", "")...))
		time.Sleep(time.Minute)
		require.Equal(t, 1, lines("valeu", "y", "z"))
		require.Contains(t, log.String(), `\"y\"`)
		time.Sleep(time.Hour)
		require.Equal(t, 1, lines("valeu"))
	})
}

func TestParams(t *testing.T) {
	params := jsonbody.Params([]string{"key"}, "limit")
	check := func(query string) error {
		return params.CheckParams(httptest.NewRequest(http.MethodGet, "/?"+query, nil))
	}
	require.NoError(t, check("key=a&limit=1&metadata.keys=b&other=c&keys="))
	require.ErrorContains(t, check("keys=a"), `the parameter "keys" of the URL is unknown: did you mean key?`)
	require.ErrorContains(t, check("Key=a"), `did you mean key?`)
	require.ErrorContains(t, check("keys=a;b"), `did you mean key?`)
	require.ErrorContains(t, check("key[]=a"), `did you mean key?`)
}

// FuzzCheck compares the unknown fields with those that encoding/json finds.
func FuzzCheck(f *testing.F) {
	plain := jsonbody.New(jsonbody.Rules{}, request{})
	for _, seed := range []string{`{"data": "\\", "x": [1, {"a": "]"}]}`, `{"operations": [{"request": {"KEY": "\"", "value": -1e3}}]}`, `{"a`, `[}"`, `{"limit":1,"":true}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		_, _ = form.Check(body) // invalid JSON must not make it panic or hang
		jsonbody.CutList(body, "operations", 2)
		ignored, err := plain.Check(body)
		if err != nil || json.Unmarshal(body, new(request)) != nil || bytes.Contains(body, []byte("null")) {
			return
		}
		strict := json.NewDecoder(bytes.NewReader(body))
		strict.DisallowUnknownFields()
		require.Equal(t, strict.Decode(new(request)) != nil, strings.Contains(fmt.Sprint(ignored), `" is unknown, and is ignored`))
	})
}

var save = []byte(`[{"key": "order-1234", "value": {"id": 1234, "customer": "ann@example.com", "items": [{"sku": "hat", "count": 2}], "note": "` +
	strings.Repeat("leave it at the door ", 10) + `"}, "options": {"concurrency": "first-write"}}]`)

func TestAValidBodyNeedsNoMemory(t *testing.T) {
	items := jsonbody.New(jsonbody.Rules{Needed: []string{"value"}}, item{})
	require.Zero(t, testing.AllocsPerRun(10, func() { _, _ = items.Check(save) }))
}

// BenchmarkSave compares the check of a typical body with decoding it, and with reading its keys through json.Decoder.
func BenchmarkSave(b *testing.B) {
	items := jsonbody.New(jsonbody.Rules{Needed: []string{"value"}}, item{})
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			_ = json.Unmarshal(save, new([]item))
		}
	})
	b.Run("check", func(b *testing.B) {
		for b.Loop() {
			_, _ = items.Check(save)
		}
	})
	b.Run("tokens", func(b *testing.B) {
		for b.Loop() {
			d := json.NewDecoder(bytes.NewReader(save))
			for token, err := d.Token(); err == nil; token, err = d.Token() {
				if token == "value" {
					_ = d.Decode(new(json.RawMessage))
				}
			}
		}
	})
}
