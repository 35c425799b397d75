package backup

import (
	"bufio"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
)

const sampleScript = `SET transaction_timeout = 0;
-- Name: state; Type: TABLE; Schema: public; Owner: -
CREATE TABLE public.state (
SET statement_timeout = 0;
-- Name: statements; Type: TABLE; Schema: public; Owner: -
CREATE TABLE public.statements (state text);
-- Data for Name: state; Type: TABLE DATA; Schema: public; Owner: -
COPY public.state (key, value) FROM stdin;
a||dapr.internal.live.a.workflow||1	||dapr.internal.live. state
-- Name: state_workflows_v1; Type: TABLE; Schema: public;	a row
\.
-- Name: state state_workflows_v1_insert; Type: TRIGGER; Schema: public; Owner: -
CREATE TRIGGER state_workflows_v1_insert;
-- Name: EXTENSION vector; Type: COMMENT; Schema: -; Owner: -
COMMENT ON EXTENSION vector IS 'vectors';
`

func edited(script string, target backupapi.Target, to string) (string, error) {
	var text strings.Builder
	out := bufio.NewWriter(&text)
	err := newComponentsEditor(target, "live", to, func(string, ...any) {}).edit(out, strings.NewReader(script))
	out.Flush()
	return text.String(), err
}

func TestOnlyNamesAndKeysAreRenamed(t *testing.T) {
	target := backupapi.Target{Tables: []backupapi.Tables{{From: "state", To: "n1_state", IsState: true}}}
	long := strings.Repeat("x", 3*scriptBuffer)
	got, err := edited(strings.Replace(sampleScript, "a row", long, 1), target, "test")
	require.NoError(t, err)
	require.Equal(t, `-- Name: n1_state; Type: TABLE; Schema: public; Owner: -
CREATE TABLE public.n1_state (
SET statement_timeout = 0;
-- Name: statements; Type: TABLE; Schema: public; Owner: -
CREATE TABLE public.statements (state text);
-- Data for Name: n1_state; Type: TABLE DATA; Schema: public; Owner: -
COPY public.n1_state (key, value) FROM stdin;
a||dapr.internal.test.a.workflow||1	||dapr.internal.live. state
-- Name: state_workflows_v1; Type: TABLE; Schema: public;	a row
\.
`, strings.Replace(got, long, "a row", 1))

	_, err = edited(sampleScript[:strings.Index(sampleScript, `\.`)], target, "test")
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

// FuzzScriptEditor shows that no row is mistaken for a statement.
func FuzzScriptEditor(f *testing.F) {
	f.Add(sampleScript)
	target := backupapi.Target{SharesPostgres: true, Tables: []backupapi.Tables{{From: "state", To: "state", IsState: true}}}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = edited(text, target, "test")
		if strings.Contains("\n"+text+"\n", "\n\\.\n") {
			return
		}
		script := "-- Data for Name: state; Type: TABLE DATA; Schema: public\nCOPY public.state (key) FROM stdin;\n" + text + "\n\\.\n"
		got, err := edited(script, target, "live")
		require.NoError(t, err)
		require.Equal(t, script, got)
	})
}

func TestEachKindOfBackupKeepsItsNewest(t *testing.T) {
	s := shelf{dir: t.TempDir(), keep: 2}
	require.NoError(t, os.WriteFile(s.dir+"/notes.txt", nil, 0o600))
	day := func(n int, kind backupapi.Kind) string {
		return backupapi.Name(kind, time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC))
	}
	for n := 1; n <= 8; n++ {
		kind := backupapi.Nightly
		if n > 3 {
			kind = backupapi.Migration
		}
		require.NoError(t, s.add(t.Context(), day(n, kind), func(io.Writer) error { return nil }))
	}
	failure := errors.New("the database is down")
	require.ErrorIs(t, s.add(t.Context(), day(9, backupapi.Nightly), func(io.Writer) error { return failure }), failure)

	all, err := s.list(t.Context())
	require.NoError(t, err)
	var names []string
	for _, b := range all {
		names = append(names, b.Name)
	}
	migration, nightly := backupapi.Migration, backupapi.Nightly
	require.Equal(t, []string{day(8, migration), day(7, migration), day(6, migration), day(3, nightly), day(2, nightly)}, names)
	require.FileExists(t, s.dir+"/notes.txt")
	_, err = s.open(t.Context(), "notes.txt")
	require.ErrorContains(t, err, "not the name of a backup")
}
