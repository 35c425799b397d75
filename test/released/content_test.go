//go:build linux

package released

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// contentFixture has files, documents and vectors in the stores of "dapr init". The same documents are in postgresDump,
// and the same vectors in pgvectorDump.
const contentFixture = "content.tar.gz"

const pgvectorDump = "pgvector.sql"

// serverStore is the name of the component that runOnServer declares.
const serverStore = "server"

// runOnServer starts an app whose only component is in a database.
func (m *machine) runOnServer(kind, database string) *sidecar {
	m.write(kind+"/store.yaml", fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\n"+
		"spec: {type: %s, version: v1, metadata: [{name: connectionString, value: %q}]}\n", serverStore, kind, database))
	return m.run("library", "--resources-path", kind)
}

func (m *machine) writePrefixedStore() {
	m.write(".dapr/components/prefixed.yaml", fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: prefixed}\n"+
		"spec: {type: binarystore.localstorage, version: v1, metadata: [{name: rootPath, value: %q}, {name: prefix, value: tenants/ann}]}\n",
		m.path(".dapr/data/binarystore")))
}

func writeContent(t *testing.T) {
	t.Helper()
	m := newMachine(t)
	m.initialise()
	m.writePrefixedStore()
	s := m.run("library")
	s.writeFiles()
	s.writeDocuments("searchstore")
	s.writeVectors("vectorstore")
	m.writeExports()
	s.stop()

	database := servers.Postgres(t)
	s = m.runOnServer("search.postgresql", database)
	s.writeDocuments(serverStore)
	s.stop()
	m.dumpPostgres(database, postgresDump, "dapr_search_documents")
	require.Contains(t, m.read(postgresDump), "INSERT INTO public.dapr_search_pages", "the fixture has an inverted index")

	database = servers.PGVector(t)
	s = m.runOnServer("vector.postgresql", database)
	s.writeVectors(serverStore)
	s.stop()
	m.dumpPostgres(database, pgvectorDump, "USING hnsw")

	for _, kind := range []string{"search.postgresql", "vector.postgresql"} { // these files name ports of this machine
		require.NoError(t, os.RemoveAll(m.path(kind)))
	}
	m.stopService()
	m.pack(contentFixture)
}

// Each store is read, then changed, and read again after a restart.
func TestFilesDocumentsAndVectorsOpenWhole(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeContent(t)
	}
	t.Run("default stores", func(t *testing.T) {
		t.Parallel()
		eachFixture(t, contentFixture, func(m *machine) {
			s := m.run("library")
			s.checkAndChangeFiles()
			s.checkAndChangeDocuments("searchstore")
			s.checkAndChangeVectors("vectorstore")
			s.stop()
			s = m.run("library")
			s.checkChangedFiles()
			s.checkChangedDocuments("searchstore")
			s.checkChangedVectors("vectorstore")
		})
	})
	t.Run("exports", testExports)
	for kind, store := range map[string]struct {
		start         func(testing.TB) string
		dump          string
		first, second func(s *sidecar, store string)
	}{
		"search.postgresql": {servers.Postgres, postgresDump, (*sidecar).checkAndChangeDocuments, (*sidecar).checkChangedDocuments},
		"vector.postgresql": {servers.PGVector, pgvectorDump, (*sidecar).checkAndChangeVectors, (*sidecar).checkChangedVectors},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			eachFixture(t, contentFixture, func(m *machine) {
				database := store.start(m.t)
				m.restorePostgres(database, store.dump)
				for _, check := range []func(*sidecar, string){store.first, store.second} {
					s := m.runOnServer(kind, database)
					check(s, serverStore)
					s.stop()
				}
			})
		})
	}
}

type object = map[string]any

// post sends a value as JSON in a request that must succeed, and returns the response's body.
func (s *sidecar) post(path string, request any) []byte {
	s.t.Helper()
	body, err := json.Marshal(request)
	require.NoError(s.t, err)
	return []byte(s.call(http.MethodPost, path, string(body)).body)
}

// putAll is post for a write of documents or vectors, none of which may fail.
func (s *sidecar) putAll(path string, request any) {
	s.t.Helper()
	var response struct{ FailedItems []any }
	require.NoError(s.t, json.Unmarshal(s.post(path, request), &response))
	require.Empty(s.t, response.FailedItems)
}

// contentOutput is output for the stores of files, text and vectors.
func contentOutput(m *machine) (all []string) {
	m.initialise()
	s := m.run("library")
	s.writeDocuments("searchstore")
	s.writeVectors("vectorstore")
	index, collection := indexes("searchstore")+"/articles", collections("vectorstore")+"/cosine"
	for _, r := range [][3]string{
		{http.MethodGet, files + "binarystore/missing"},
		{http.MethodGet, indexes("searchstore")},
		{http.MethodGet, index},
		{http.MethodGet, indexes("searchstore") + "/missing"},
		{http.MethodPost, index + "/documents", `{"documents":[{"id":"empty","content":"e30="},{"id":"array","content":"W10="}]}`},
		{http.MethodPost, index + "/documents/get", `{"ids":["french"],"includeContent":true}`},
		{http.MethodPost, index + "/query", `{"query":{"text":"creme refund","topK":1,"includeContent":true,"highlightFields":["title"]}}`},
		{http.MethodPost, index + "/documents/delete", `{"ids":["empty"]}`},
		{http.MethodGet, collections("vectorstore")},
		{http.MethodGet, collection},
		{http.MethodPost, collection + "/vectors", `{"records":[{"id":"up","values":[0,0,1]},{"id":"short","values":[1]}]}`},
		{http.MethodPost, collection + "/vectors/get", `{"ids":["near"],"includeValues":true}`},
		{http.MethodPost, collection + "/query", `{"query":{"byId":"near","includeValues":true,"includePayload":true}}`},
		{http.MethodPost, collection + "/batch-query", `{"queries":[{"byId":"near"},{"byId":"missing"}]}`},
		{http.MethodPost, collection + "/vectors/delete", `{"ids":["up"]}`},
	} {
		all = slices.Concat(all, m.fieldsOf(r[0]+" "+r[1], s.try(r[0], r[1], r[2]).body))
	}
	return all
}
