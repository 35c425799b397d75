// useDapr gives each test file its own environment, and resets it for each test. Fields are those of the test API.
// Written by "dapr test init go", and yours to change.

package tests

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

var (
	// daprUpFlags has more flags for "dapr test up", which starts the environment unless "dapr test" runs the tests.
	daprUpFlags []string
	// daprKeepJobs has the jobs that the reset before a test keeps, beside those from the apps' start.
	daprKeepJobs []string
	// daprTimeout is how long a helper waits for the apps.
	daprTimeout = cmp.Or(os.Getenv("DAPR_TEST_TIMEOUT"), "30s")

	// daprRunning has the variables of the environment that runs, and daprOwner its test file and mocks.
	daprRunning map[string]string
	daprOwner   string
	// These are the variables before any test has changed them.
	daprOuterEnv, daprOuterURL, daprOuterToken = os.Environ(), os.Getenv("DAPR_TEST_URL"), os.Getenv("DAPR_TEST_TOKEN")
)

// daprTest is a test's view of its environment. An error in a method fails the test.
type daprTest struct {
	t   *testing.T
	Env map[string]string
}

// useDapr begins a test, which cannot be parallel. A failed test ends the environment to show its report, so the next gets a new one.
func useDapr(t *testing.T, mocks ...string) daprTest {
	t.Helper()
	_, file, _, _ := runtime.Caller(1)
	t.Setenv("DAPR_TEST_TIMEOUT", daprTimeout) // refuses a parallel test
	if owner := fmt.Sprint(file, mocks); daprRunning == nil || owner != daprOwner {
		if err := stopDapr(); err != nil {
			t.Errorf("the environment of the previous test: %v", err)
		}
		text, err := startDapr(path.Base(path.Dir(file))+"/"+path.Base(file), mocks)
		if err = cmp.Or(err, json.Unmarshal(text, &daprRunning)); err != nil {
			t.Fatalf("start the environment: %v", err)
		}
		daprOwner = owner
	}
	d := daprTest{t, daprRunning}
	t.Cleanup(func() {
		if t.Failed() && maps.Equal(daprRunning, d.Env) { // A subtest may have ended it.
			daprRunning = nil
			t.Log(d.API("DELETE", "/environment", nil)["report"])
		}
	})
	for name, value := range d.Env { // for SDKs
		t.Setenv(name, value)
		if value == "" {
			_ = os.Unsetenv(name) // Setenv has checked the name
		}
	}
	d.Reset(daprKeepJobs...)
	return d
}

// Advance advances the clock, such as by "3d", and waits for all that becomes due, other than the work in except.
func (d daprTest) Advance(by string, except ...string) {
	d.t.Helper()
	d.API("POST", "/advance", map[string]any{"by": by, "except": except, "timeout": daprTimeout})
}

// Quiet waits until the apps are idle.
func (d daprTest) Quiet() {
	d.t.Helper()
	d.API("POST", "/quiet", map[string]any{"timeout": daprTimeout})
}

// Reset removes all data, faults and answers of mocks, except the jobs from the apps' start.
func (d daprTest) Reset(keepJobs ...string) {
	d.t.Helper()
	d.API("POST", "/reset", map[string]any{"keepJobs": keepJobs, "keepStartupJobs": true, "timeout": daprTimeout})
}

// Fault injects an "error", a "delay" or a "duplicate".
func (d daprTest) Fault(kind string, fields map[string]any) {
	d.t.Helper()
	d.API("POST", "/faults", daprFields(map[string]any{"kind": kind}, fields))
}

// Mock sets an answer of a mock.
func (d daprTest) Mock(mock string, fields map[string]any) {
	d.t.Helper()
	d.API("POST", "/mocks", daprFields(map[string]any{"mock": mock}, fields))
}

// Received returns the requests that a mock has received.
func (d daprTest) Received(mock string) []map[string]any {
	d.t.Helper()
	return d.records("/received", url.Values{"mock": {mock}})
}

// Events returns the events of a topic, or all for "".
func (d daprTest) Events(topic string) []map[string]any {
	d.t.Helper()
	return d.records("/events", url.Values{"topic": {topic}})
}

// Calls returns the calls between two apps. "" stands for any app.
func (d daprTest) Calls(from, to string) []map[string]any {
	d.t.Helper()
	return d.records("/calls", url.Values{"from": {from}, "to": {to}})
}

// Invoke calls a method of an app: a POST if there is data, and else a GET.
func (d daprTest) Invoke(app, method string, data any) string {
	d.t.Helper()
	return d.Request("", "/v1.0/invoke/"+app+"/method/"+method, data)
}

// Request calls the sidecar of an app, or the test's own for "": a POST if there is data, and else a GET.
func (d daprTest) Request(app, route string, data any) string {
	d.t.Helper()
	verb, base := "GET", "http://127.0.0.1:"+d.Env["DAPR_HTTP_PORT"]
	if data != nil {
		verb = "POST"
	}
	if app != "" {
		base = d.Env["DAPR_TEST_HTTP_"+regexp.MustCompile("[^A-Z0-9]").ReplaceAllString(strings.ToUpper(app), "_")]
	}
	if base == "" {
		d.t.Fatalf("the environment has no app %s", app)
	}
	header := http.Header{}
	if token := cmp.Or(d.Env["DAPR_API_TOKEN"], os.Getenv("DAPR_API_TOKEN")); token != "" {
		header.Set("dapr-api-token", token)
	}
	answer, err := sendToDapr(verb, base+route, header, data)
	d.check(err)
	return string(answer)
}

// API calls any route of the test API.
func (d daprTest) API(verb, route string, fields map[string]any) (answer map[string]any) {
	d.t.Helper()
	text, err := sendToDapr(verb, d.Env["DAPR_TEST_URL"]+route, daprBearer(d.Env["DAPR_TEST_TOKEN"]), fields)
	d.check(cmp.Or(err, json.Unmarshal(text, &answer)))
	return answer
}

func (d daprTest) records(route string, filters url.Values) (records []map[string]any) {
	d.t.Helper()
	answer := d.API("GET", route+"?"+filters.Encode(), nil)
	if answer["dropped"] != 0.0 {
		d.t.Fatalf("%s has dropped %v records: read the others with API", route, answer["dropped"])
	}
	for _, item := range answer["items"].([]any) {
		records = append(records, item.(map[string]any))
	}
	return records
}

func (d daprTest) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func daprFields(fields, others map[string]any) map[string]any {
	maps.Copy(fields, others)
	return fields
}

func sendToDapr(verb, address string, header http.Header, data any) ([]byte, error) {
	body, err := json.Marshal(data)
	if verb == "GET" {
		body = nil
	}
	req, badAddress := http.NewRequest(verb, address, bytes.NewReader(body))
	if err = cmp.Or(err, badAddress); err != nil {
		return nil, err
	}
	req.Header = header
	req.Header.Set("Content-Type", "application/json")
	res, err := (&http.Client{Timeout: 10 * time.Minute}).Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode < 300 {
		return answer, err
	}
	var failure struct{ Error string }
	_ = json.Unmarshal(answer, &failure) // any other answer is shown as it is
	return nil, fmt.Errorf("%s %s: %d %s", verb, address, res.StatusCode, cmp.Or(failure.Error, string(answer)))
}

func daprBearer(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }

// startDapr returns the variables of a new environment as JSON.
func startDapr(name string, mocks []string) ([]byte, error) {
	if daprOuterURL != "" {
		fields := map[string]any{"name": name, "mock": mocks, "pid": os.Getpid()}
		return sendToDapr("POST", daprOuterURL+"/environments?reuse=true&printsReport=true", daprBearer(daprOuterToken), fields)
	}
	up := exec.Command("dapr", "test", "up", "--mock="+strings.Join(mocks, ","))
	for dir, _ := os.Getwd(); up.Dir == "" && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if runFiles, _ := fs.Glob(os.DirFS(dir), "dapr.y*ml"); len(runFiles) > 0 {
			up.Dir, up.Args = dir, append(up.Args, "-f", ".")
		}
	}
	up.Args, up.Env, up.Stderr = append(up.Args, daprUpFlags...), daprOuterEnv, os.Stderr
	return up.Output()
}

// stopDapr ends the environment that runs. It returns an error if an app has crashed.
func stopDapr() error {
	env := daprRunning
	if env == nil {
		return nil
	}
	daprRunning = nil
	text, err := sendToDapr("DELETE", env["DAPR_TEST_URL"]+"/environment", daprBearer(env["DAPR_TEST_TOKEN"]), map[string]any{"passed": true})
	var answer struct{ Report string }
	if json.Unmarshal(text, &answer) == nil && answer.Report != "" {
		fmt.Fprintln(os.Stderr, answer.Report) // such as a fault that was never used
	}
	return err
}

func TestMain(m *testing.M) {
	m.Run()
	if err := stopDapr(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
