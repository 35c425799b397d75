package retrieval_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/backup/retrieval"
	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

var ownLines = retrieval.Lines{Index: "i", IDField: "a.n"}

func TestOwnLines(t *testing.T) {
	written := make(map[string]string)
	store := emptyIndex(t, func(w http.ResponseWriter, _ *http.Request, in write) {
		if in.has("bad") {
			refuse(w, http.StatusBadRequest, "ERR_SEARCH_INVALID_REQUEST")
			return
		}
		for _, d := range in.Documents {
			written[d.ID] = string(d.Content)
		}
		io.WriteString(w, "{}")
	})
	lines := []string{`{"a": {"n": 1710533308552413209}}`, "", `{"a.n": "bad"}`, `{"a": 1}`, `{"a.n": null}`, `{"a.n": "bad"}`, `{"a.n": "é"}`, `{"a.n": `}
	progress, warnings := newProgress()
	require.NoError(t, retrieval.ImportLines(t.Context(), store, strings.NewReader("\ufeff"+strings.Join(lines, "\r\n")), ownLines, false, progress))
	require.Equal(t, map[string]string{"1710533308552413209": lines[0], "é": lines[6]}, written)
	require.Equal(t, retrieval.Counts{Done: 2, Rejected: 5}, progress.Counts())
	for _, want := range []string{`3: document "bad": refused`, `4: it has no field "a.n"`, "5: its field", `6: document "bad"`, "8: it is not one whole"} {
		require.Contains(t, strings.Join(*warnings, "\n"), "Not imported: line "+want)
	}
}

func TestABadFirstLineChangesNothing(t *testing.T) {
	store := storeOf(t, stores.Search, func(_ http.ResponseWriter, r *http.Request) { t.Error("a request for", r.URL) })
	for input, want := range map[string]string{"\n": "is empty", "\n{}\n" + `{"a.n": 1}`: "line 2: it has no field", "[{}]": "jq -c", "\xff\xfe{": "not UTF-8"} {
		progress, _ := newProgress()
		require.ErrorContains(t, retrieval.ImportLines(t.Context(), store, strings.NewReader(input), ownLines, false, progress), want)
	}
}

func FuzzEachLineIsCounted(f *testing.F) {
	f.Add(`"a": {"n": 1e999}}`)
	f.Add(`"a.n": ""} {}`)
	f.Fuzz(func(t *testing.T, rest string) {
		store := emptyIndex(t, func(w http.ResponseWriter, _ *http.Request, _ write) { io.WriteString(w, "{}") })
		progress, _ := newProgress()
		input := `{"a.n": 1}` + "\n{" + strings.ReplaceAll(rest, "\n", " ")
		require.NoError(t, retrieval.ImportLines(t.Context(), store, strings.NewReader(input), ownLines, true, progress))
		require.EqualValues(t, 2, progress.Counts().Done+progress.Counts().Rejected)
	})
}
