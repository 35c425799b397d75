package recording

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

func open(t *testing.T, path string, record bool) *Folder {
	t.Helper()
	f, err := Open(path, record)
	require.NoError(t, err)
	return f
}

// record makes a run with the exchanges, and returns its summary.
func record(t *testing.T, path string, passed bool, all ...testapi.Exchange) string {
	t.Helper()
	f := open(t, path, true)
	s := f.Session("")
	for _, x := range all {
		require.NoError(t, s.Record("api", x))
	}
	summary, err := f.Save(passed)
	require.NoError(t, err)
	return summary
}

func get(method string, status int, body string) testapi.Exchange {
	return testapi.Exchange{Question: testapi.Question{Verb: "GET", Method: method}, Response: testapi.Response{Status: status, Body: body}}
}

// bodies replays a GET for each method.
func bodies(t *testing.T, s *Session, methods ...string) (all []string) {
	t.Helper()
	for _, method := range methods {
		r, err := s.Replay("api", get(method, 0, "").Question)
		require.NoError(t, err)
		all = append(all, r.Body)
	}
	return all
}

// contents returns the names and the texts of all files.
func contents(t *testing.T, path string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(path, "*", "*"))
	require.NoError(t, err)
	var b strings.Builder
	for _, name := range files {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		fmt.Fprintf(&b, "# %s\n%s", filepath.Base(name), text)
	}
	return b.String()
}

func withFile(t *testing.T, text string) string {
	t.Helper()
	path := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(path, "api"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(path, "api", "a.yaml"), []byte(text), 0o600))
	return path
}

// versionOne has all fields of the first format. Later releases must read it.
const versionOne = `version: 1
name: api
request:
  messages:
    - {role: user, content: "It is {{any}} now"}
    - {role: assistant, toolCalls: [{id: call_1, name: a, arguments: '{"b":1}'}]}
    - {role: tool, toolCallId: call_1, name: a, content: c}
  tools: [{name: a, description: d, parameters: '{}'}]
  toolChoice: auto
  responseFormat: '{}'
  temperature: 0.5
  reasoningEffort: low
responses:
  - {environment: one, status: 429, headers: {retry-after: "1"}, error: slow}
  - environment: one
    choices: [{content: e, toolCalls: [{name: a, arguments: '{}'}], finishReason: stop}]
    model: small
    usage: {promptTokens: 1, completionTokens: 2, cachedTokens: 3, reasoningTokens: 4}
`

func TestEditedFileOfVersionOne(t *testing.T) {
	path := withFile(t, "\ufeff"+strings.ReplaceAll(versionOne, "\n", "\r\n"))
	q := testapi.Question{Prompt: testapi.Prompt{
		Messages: []testapi.PromptMessage{
			{Role: "user", Content: "It is 10:30 now"},
			{Role: "assistant", ToolCalls: []testapi.ToolCall{{ID: "random", Name: "a", Arguments: `{"b": 1}`}}},
			{Role: "tool", ToolCallID: "random", Name: "a", Content: "c"},
		},
		Tools: []testapi.Tool{{Name: "a", Description: "d", Parameters: "{}"}}, ToolChoice: "auto", ResponseFormat: "{}", Temperature: 0.5, ReasoningEffort: "low",
	}}
	s := open(t, path, false).Session("")
	for _, want := range []testapi.Response{
		{Status: 429, Headers: map[string]string{"retry-after": "1"}, Error: "slow"},
		{
			Choices: []testapi.Choice{{Content: "e", ToolCalls: []testapi.ToolCall{{Name: "a", Arguments: "{}"}}, FinishReason: "stop"}},
			Model:   "small", Usage: &testapi.Usage{PromptTokens: 1, CompletionTokens: 2, CachedTokens: 3, ReasoningTokens: 4},
		},
	} {
		got, err := s.Replay("api", q)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
	assert.Contains(t, record(t, path, true, testapi.Exchange{Question: q, Response: testapi.Response{Model: "large"}}), "0 new, 1 changed")
	assert.Contains(t, contents(t, path), "It is {{any}} now")

	q.Temperature = 1
	_, err := s.Replay("api", q)
	require.ErrorContains(t, err, "a.yaml:\n- temperature: 0.5\n+ temperature: 1")
}

// Earlier releases saved the values of names such as signing_key, and told requests apart by them.
func TestFilesWithValuesThatAreHiddenNow(t *testing.T) {
	const form = "version: 1\nname: api\nrequest: {verb: GET, query: 'api_key={{any}}&signing_key=%[1]s'}\nresponses: [{status: 200, body: %[1]s}]"
	path := withFile(t, fmt.Sprintf(form, "first"))
	require.NoError(t, os.WriteFile(filepath.Join(path, "api", "b.yaml"), fmt.Appendf(nil, form, "second"), 0o600))
	s := open(t, path, false).Session("")
	var all []testapi.Exchange
	for _, value := range []string{"second", "first"} {
		q := testapi.Question{Verb: "GET", Query: "signing_key=" + value + "&api_key=other"}
		got, err := s.Replay("api", q)
		require.NoError(t, err)
		assert.Equal(t, value, got.Body)
		all = append(all, testapi.Exchange{Question: q, Response: got})
	}
	assert.Contains(t, record(t, path, true, all...), "0 new, 0 changed and 2 unchanged")
}

func TestWorkingDirectoryIsNoPassword(t *testing.T) {
	path := t.TempDir()
	f := open(t, path, true)
	f.Hide("PWD", "/home/ann/shop", false)
	f.Hide("DB_PWD", "SECRET-variable", false)
	require.NoError(t, f.Session("").Record("api", get("a", 200, `{"pwd":"/home/ann/shop","a":"SECRET-variable","b":"Server=db;PWD=SECRET"}`)))
	_, err := f.Save(true)
	require.NoError(t, err)
	assert.Contains(t, contents(t, path), "/home/ann/shop")
	assert.NotContains(t, contents(t, path), "SECRET")
}

func TestDamagedFiles(t *testing.T) {
	const head = "version: 1\nname: api\nrequest: {verb: GET}\n"
	for text, want := range map[string]string{
		"":                                 `lacks the line "version: 1"`,
		"version: 2\nnew: field":           "only a newer dapr",
		"<<<<<<< HEAD\n" + head:            "line 2",
		head:                               "needs a name, a request and responses",
		head + "responses: [{staus: 200}]": "line 4: field staus not found",
		head + "responses: [{body: a}]":    "responses[0]: the status 0",
		head + "responses: [{json: '{'}]":  "must be valid JSON",
		versionOne + "---\n" + versionOne:  "more than one document",
		head + "responses: [{status: 200, headers: {a b: c}}]":              "HTTP does not allow",
		"version: 1\nname: api\nrequest: {tool: a}\nresponses: [{body: a}]": "must be a JSON object",
	} {
		for _, records := range []bool{false, true} {
			_, err := Open(withFile(t, text), records)
			require.ErrorContains(t, err, "a.yaml is no valid recording")
			require.ErrorContains(t, err, want)
		}
	}
}

func TestSameAnswersGiveSameFiles(t *testing.T) {
	run := func(id, query, body string, polls int) string {
		id = strings.Repeat(id, 20)
		x := testapi.Exchange{
			Question: testapi.Question{Verb: "POST", Query: query, Body: body + `"requestId": "` + id + `"}`, Header: http.Header{"Traceparent": {id}}},
			Response: testapi.Response{Status: 200, Headers: map[string]string{"date": id, "x-request-id": id, "x-total": "3"}},
		}
		form := testapi.Exchange{
			Question: testapi.Question{Verb: "PUT", Body: "--" + id + "\r\na", Header: http.Header{"Content-Type": {"multipart/form-data; boundary=" + id}}},
			Response: testapi.Response{Status: 204},
		}
		calls := []testapi.ToolCall{{ID: "call_" + id, Name: "a"}}
		all := []testapi.Exchange{x, form, {
			Question: testapi.Question{Prompt: testapi.Prompt{Messages: []testapi.PromptMessage{{ToolCalls: calls}, {ToolCallID: calls[0].ID, Content: calls[0].ID}}}},
			Response: testapi.Response{Choices: []testapi.Choice{{ToolCalls: calls}}},
		}}
		for range polls {
			all = append(all, get("status", 200, "done"))
		}
		path := t.TempDir()
		assert.Contains(t, record(t, path, true, all...), "4 new")
		assert.Contains(t, record(t, path, true, all...), "0 new, 0 changed and 4 unchanged")
		return contents(t, path)
	}
	first := run("a", "x=1&y=2", `{"b": 1, "c": 2, `, 1)
	assert.Equal(t, first, run("b", "y=2&x=1", `{"c":2,"b":1,`, 3))
	assert.Contains(t, first, "x-total")
}

func TestNoCredentialIsSaved(t *testing.T) {
	path := t.TempDir()
	f := open(t, path, true)
	f.Hide("key", "SECRET-setting", false)
	f.Hide("key", "none", false)
	f.Hide("DB_PASSWORD", "password", false)
	f.Hide("X-Login", "SECRET-variable", true)
	f.Hide("url", "https://ann:SECRET-url@a.invalid/?key=SECRET-in-the-query", false)
	s := f.Session("")
	require.NoError(t, s.Record("api", get("SECRET-later", 200, "SECRET-later")))
	x := testapi.Exchange{
		Secrets: []string{"SECRET/store+&\n"},
		Question: testapi.Question{
			Verb: "POST", Query: "access_token=SECRET-query&pageToken=visible1", Body: "user=visible2&client_secret=SECRET-form",
			Header: http.Header{"Authorization": {"Bearer SECRET-header"}, "Cookie": {"a=1; sid=SECRET-cookie"}},
		},
		Response: testapi.Response{
			Status: 302, Headers: map[string]string{"set-cookie": "id=SECRET-new; Path=/visible3", "location": "/visible3?sig=SECRET-of-the-link"},
			Body: `{"echo":"SECRET-setting SECRET-variable SECRET-url SECRET-in-the-query SECRET-query SECRET-form SECRET-header SECRET-cookie SECRET-new",` +
				`"spelt":"SECRET\/store+\u0026 SECRET%2Fstore%2B%26","refresh_token":"SECRET-later","text":"{\"password\": \"SECRET\"} none",` +
				`"key":"visible4/and/a/long/name","jws":"eyJSECRET123.eyJzdWIiOiJh.abc"}`,
		},
	}
	require.NoError(t, s.Record("api", x))
	require.NoError(t, s.Record("api", testapi.Exchange{
		Question: testapi.Question{Prompt: testapi.Prompt{Messages: []testapi.PromptMessage{{Content: "SECRET-setting"}}}},
		Response: testapi.Response{Error: "wrong key SECRET-setting"},
	}))
	_, err := f.Save(true)
	require.NoError(t, err)
	saved := contents(t, path)
	assert.NotContains(t, saved, "SECRET")
	assert.NotContains(t, saved, "secret-", "the names of the files")
	for _, data := range []string{"visible1", "visible2", "visible3", "visible4", "none", "password"} {
		assert.Contains(t, saved, data)
	}

	x.Question.Query = "access_token=other&pageToken=visible1"
	_, err = open(t, path, false).Session("").Replay("api", x.Question)
	require.NoError(t, err)

	x.Response.Headers["content-encoding"] = "br"
	require.ErrorContains(t, s.Record("api", x), "compressed")
}

func TestCredentialsInPlainText(t *testing.T) {
	for _, text := range []string{
		"A=1\nDB_PASSWORD=SECRET1\nexport GITHUB_TOKEN=\"SECRET2\"",
		`Post "https://gateway.invalid/SECRET/v1/chat": EOF`,
		"Server=db;Password=SECRET;AccountKey=SECRET+1/2==",
		"{'user': 'ann', 'password': 'SECRET', 'access_token': 'Secretword'}",
		"keys:\nsk-proj-SECRET0123456789 ghp_SECRET0123456789 AKIASECRET0123456789",
		"-----BEGIN RSA PRIVATE KEY-----\nSECRET\nSECRET+/=\n-----END RSA PRIVATE KEY-----",
	} {
		quoted, err := json.Marshal(text)
		require.NoError(t, err)
		path, prompt := t.TempDir(), testapi.Question{Prompt: testapi.Prompt{Messages: []testapi.PromptMessage{{Content: text}}}}
		record(t, path, true, get("file", 200, string(quoted)), testapi.Exchange{Question: prompt, Response: testapi.Response{Model: "small"}})
		assert.NotContains(t, strings.ToUpper(contents(t, path)), "SECRET")
		s := open(t, path, false).Session("")
		assert.True(t, json.Valid([]byte(bodies(t, s, "file")[0])), text)
		_, err = s.Replay("api", prompt)
		require.NoError(t, err)
	}
}

func TestCredentialsOfModelsAreFoundEverywhere(t *testing.T) {
	path := t.TempDir()
	record(t, path, true, testapi.Exchange{
		Question: testapi.Question{Prompt: testapi.Prompt{Messages: []testapi.PromptMessage{{Content: "Log in with SECRET-one"}, {Content: `{"apiKey": "SECRET-two"}`}}}},
		Response: testapi.Response{Choices: []testapi.Choice{{Content: "It is SECRET-two", ToolCalls: []testapi.ToolCall{{Name: "login", Arguments: `{"password": "SECRET-one"}`}}}}},
	})
	assert.NotContains(t, strings.ToUpper(contents(t, path)), "SECRET")
}

func TestCompressedRequestIsNotRecorded(t *testing.T) {
	x := testapi.Exchange{Question: testapi.Question{Verb: "POST", Header: http.Header{"Content-Encoding": {"gzip"}}}}
	require.ErrorContains(t, open(t, t.TempDir(), true).Session("").Record("api", x), "compressed")
}

func TestDataStays(t *testing.T) {
	for query, values := range map[string][2]string{
		"token":            {"USDC", "ethereum"},
		"from_token":       {"BTC", "1INCH"},
		"pagination_token": {"7140dibdnow9c7btw3w29grvxfcgvpb9", "7140dibdnow9c7btw3w29n4v1mtag9ke"},
		"next_page_token":  {"7140dibdnow9c7btw3w29grvxfcgvpb9", "2"},
		"max_tokens":       {"100000", "200000"},
		"key":              {"reports/2024/january.csv", "reports%2F2024%2Fmarch.csv"},
	} {
		var all []testapi.Exchange
		for _, value := range values {
			all = append(all, testapi.Exchange{
				Question: testapi.Question{Verb: "GET", Query: query + "=" + value, Header: http.Header{"Cookie": {"country=Germany"}}},
				Response: testapi.Response{Status: 200, Body: fmt.Sprintf(`{%q:%q,"in":"Germany"}`, query, value)},
			})
		}
		path := t.TempDir()
		record(t, path, true, all...)
		s := open(t, path, false).Session("")
		for _, x := range slices.Backward(all) {
			got, err := s.Replay("api", x.Question)
			require.NoError(t, err)
			assert.Equal(t, x.Response, got)
		}
	}
}

func TestWildcardMatchesOneValue(t *testing.T) {
	for _, pair := range [][2]testapi.Question{
		{{Query: "api_key=a"}, {Query: "api_key=a&page=2"}},
		{{Body: "password=a"}, {Body: "password=a&delete=true"}},
		{{Method: "users/SECRET-id"}, {Method: "users/SECRET-id/orders"}},
	} {
		exchange := func(i int) testapi.Exchange {
			return testapi.Exchange{Question: pair[i], Response: testapi.Response{Body: strconv.Itoa(i)}, Secrets: []string{"SECRET-id"}}
		}
		path := t.TempDir()
		record(t, path, true, exchange(0))
		s := open(t, path, false).Session("")
		_, err := s.Replay("api", pair[0])
		require.NoError(t, err)
		_, err = s.Replay("api", pair[1])
		require.ErrorContains(t, err, "was not recorded")
		assert.Contains(t, record(t, path, true, exchange(1)), "1 new, 0 changed")
	}
}

func TestEachEnvironmentHasItsSequence(t *testing.T) {
	path := t.TempDir()
	f := open(t, path, true)
	var running sync.WaitGroup
	for _, name := range []string{"b", "a"} {
		running.Go(func() {
			s := f.Session(name)
			for _, n := range []string{"1", "1", "2"} {
				assert.NoError(t, s.Record("api", get("next", 200, name+n)))
			}
		})
	}
	running.Wait()
	_, err := f.Save(true)
	require.NoError(t, err)

	f = open(t, path, true)
	require.NoError(t, f.Session("c").Record("api", get("next", 200, "c1")))
	_, err = f.Save(true)
	require.NoError(t, err)

	f = open(t, path, false)
	assert.Equal(t, []string{"b1", "b1", "b2", "b2"}, bodies(t, f.Session("b"), "next", "next", "next", "next"))
	assert.Equal(t, []string{"c1"}, bodies(t, f.Session("c"), "next"))
	assert.Equal(t, []string{"a1"}, bodies(t, f.Session("unknown"), "next"))
}

func TestFailureLosesNothing(t *testing.T) {
	path := t.TempDir()
	record(t, path, true, get("a", 200, "old"), get("b", 200, "old"), get("c", 200, "old"))
	assert.Contains(t, record(t, path, false, get("a", 200, "new"), get("d", 200, "new")), "1 more keep their old responses")
	assert.Contains(t, record(t, path, true, get("b", 401, "expired"), get("c", 404, "new")), "get-b-")
	assert.Equal(t, []string{"old", "old", "new", "new"}, bodies(t, open(t, path, false).Session(""), "a", "b", "c", "d"))
}

func TestLargeJSONIsNotIndented(t *testing.T) {
	assert.Equal(t, "[\n  1\n]", readable("", testapi.Response{Body: "[1]"}).JSON)
	assert.Empty(t, readable("", testapi.Response{Body: strings.Repeat("[", 1100) + strings.Repeat("]", 1100)}).JSON)
}

func TestDifferenceFromTheNearest(t *testing.T) {
	ask := func(system, user string) testapi.Question {
		return testapi.Question{Prompt: testapi.Prompt{Messages: []testapi.PromptMessage{{Role: "system", Content: system}, {Role: "user", Content: user}}}}
	}
	long, path := strings.Repeat("word ", 1000), t.TempDir()
	record(t, path, true, testapi.Exchange{Question: ask("a\nb", "other")}, testapi.Exchange{Question: ask("a\nb", long+"Rome"+long)}, testapi.Exchange{Question: ask("c", "d")})
	s := open(t, path, false).Session("")
	_, err := s.Replay("api", ask("a\nb", long+"Oslo\x1b"+long))
	require.Error(t, err)
	assert.Regexp(t, `word-word.*yaml:\n- content: ….*word Romeword.*…\n\+ content: ….*word Oslo.*…$`, err.Error())
	assert.Less(t, len(err.Error()), 1000)
	assert.NotContains(t, err.Error(), "\x1b")
	_, err = s.Replay("another", ask("c", "d"))
	require.ErrorContains(t, err, "Nothing is recorded for this name")
}

// FuzzBodies checks that a file gives back the very bytes, and that a recorded request is found.
func FuzzBodies(f *testing.F) {
	for _, text := range []string{"", "\xff\x00", `{"a":[1.0,{}]}` + "\n", `{"a": 1}`, "\n\ta\n b \n\n", "\ta\nb", "a\r\nb", "null", "a\u2028\nb", versionOne} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parse([]byte(text))
		q := testapi.Question{Verb: "POST", Body: text, Prompt: testapi.Prompt{Messages: []testapi.PromptMessage{{Content: text}}}}
		encoded, err := file{version, "api", normal(q), []response{readable("", testapi.Response{Status: 200, Body: text})}}.encode()
		require.NoError(t, err)
		again, err := parse(encoded)
		require.NoError(t, err)
		require.Equal(t, text, again.Responses[0].sent().Body)
		require.Empty(t, difference(linesOf(normal(again.Request)), linesOf(normal(q))))
	})
}
