package redis

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// No package of Debian or conda-forge has the modules, so a mock records the commands.
//
// Settings of state.redis: queryIndexes.
func TestQueries(t *testing.T) {
	t.Parallel()
	mock, commands, exists := miniredis.RunT(t), make(chan string, 10), true
	for _, name := range []string{"FT.CREATE", "FT.DROPINDEX", "FT.SEARCH", "JSON.GET"} {
		require.NoError(t, mock.Server().Register(name, func(peer *server.Peer, _ string, args []string) {
			if name == "JSON.GET" {
				peer.WriteBulk(`{"data":{"id":12345678901234567890},"version":4}`)
				return
			}
			commands <- name + " " + strings.Join(args, " ")
			switch {
			case name == "FT.SEARCH":
				peer.WriteRaw("*7\r\n:3\r\n+foreign\r\n*0\r\n+expired\r\n$-1\r\n+app||k\r\n*4\r\n+$.data\r\n+{}\r\n+$.version\r\n+4\r\n")
			case exists:
				exists = false
				peer.WriteError("Index already exists")
			default:
				peer.WriteOK()
			}
		}))
	}
	s := New(telemetry.ForDriver(telemetry.Discard())).(*Store)
	defer s.Close()
	require.NoError(t, s.Init(t.Context(), state.Metadata{Base: metadata.Base{Properties: map[string]string{
		"redisHost":    mock.Addr(),
		"queryIndexes": `[{"name": "people", "indexes": [{"key": "home.city", "type": "TEXT"}, {"key": "age", "type": "NUMERIC"}]}]`,
	}}}))
	const create = "FT.CREATE people ON JSON SCHEMA $.data.home.city AS var0 TEXT SORTABLE $.data.age AS var1 NUMERIC SORTABLE"
	require.Equal(t, []string{create, "FT.DROPINDEX people", create}, []string{<-commands, <-commands, <-commands})

	ask := func(text string) (*state.QueryResponse, error) {
		r := &state.QueryRequest{Metadata: map[string]string{"queryIndexName": "people"}}
		require.NoError(t, json.Unmarshal([]byte(text), &r.Query))
		return s.Query(t.Context(), r)
	}
	for filter, want := range map[string]string{
		`{}`: "*",
		`{"EQ": {"home.city": "Köln) | @var1:[0 9] -*"}}`:                        "@var0:(Köln var1 0 9)",
		`{"NEQ": {"age": 0.0000001}}`:                                            "-(@var1:[0.0000001 0.0000001])",
		`{"AND": [{"IN": {"home.city": ["a", "b"]}}, {"GT": {"age": -1}}]}`:      "((@var0:(a))|(@var0:(b))) (@var1:[(-1 +inf])",
		`{"OR": [{"LT": {"age": 1}}, {"LTE": {"age": 2}}, {"GTE": {"age": 3}}]}`: "(@var1:[-inf (1])|(@var1:[-inf 2])|(@var1:[3 +inf])",
	} {
		response, err := ask(`{"filter": ` + filter + `, "sort": [{"key": "age", "order": "DESC"}], "page": {"limit": 5, "token": "2"}}`)
		require.NoError(t, err)
		require.Equal(t, "FT.SEARCH people "+want+" SORTBY var1 DESC LIMIT 2 5 RETURN 2 $.data $.version", <-commands)
		require.Equal(t, &state.QueryResponse{Results: []state.QueryItem{{Key: "app||k", Data: []byte("{}"), ETag: new("4")}}, Token: "4"}, response)
	}
	for filter, want := range map[string]string{`{"EQ": {"name": "a"}}`: "not indexed", `{"EQ": {"home.city": "*"}}`: "no letter", `{"GT": {"age": "1"}}`: "must be a number"} {
		_, err := ask(`{"filter": ` + filter + `}`)
		require.ErrorContains(t, err, want)
	}

	found, err := s.Get(t.Context(), &state.GetRequest{Key: "k", Metadata: map[string]string{"contentType": "application/json"}})
	require.NoError(t, err)
	require.Equal(t, &state.GetResponse{Data: []byte(`{"id":12345678901234567890}`), ETag: new("4"), ContentType: new("application/json")}, found)
}

func TestSearchResultsAsAMap(t *testing.T) {
	t.Parallel()
	items, count := searchResults(map[any]any{"results": []any{
		map[any]any{"id": "k", "extra_attributes": map[any]any{"$.data": "1", "$.version": "2"}},
		map[any]any{"id": "foreign", "extra_attributes": map[any]any{}},
		map[any]any{"id": "expired"},
	}})
	require.Equal(t, []state.QueryItem{{Key: "k", Data: []byte("1"), ETag: new("2")}}, items)
	require.Equal(t, 2, count)
}
