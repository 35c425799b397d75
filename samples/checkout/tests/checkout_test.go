//go:build ignore

// Package tests tests the sample. Run in the folder above: go test -count=1 tests/checkout_test.go
package tests

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The addresses of the test API and of three sidecars.
var api, own, shop, payment string

// TestMain gives the package an environment of its own: it asks "dapr test" for one, or starts one.
func TestMain(m *testing.M) {
	var variables []byte
	var err error
	if api = os.Getenv("DAPR_TEST_URL"); api != "" {
		variables, err = send(http.MethodPost, api+"/environments", `{"name": "checkout_test.go"}`)
	} else {
		up := exec.Command("dapr", "test", "up", "-f", "..")
		up.Stderr = os.Stderr
		variables, err = up.Output()
	}
	var env map[string]string
	if err != nil || json.Unmarshal(variables, &env) != nil {
		log.Fatalf("no environment: %v %s", err, variables)
	}
	for name, value := range env {
		os.Setenv(name, value) // for SDKs too
	}
	api, own = env["DAPR_TEST_URL"], "http://127.0.0.1:"+env["DAPR_HTTP_PORT"]+"/v1.0"
	shop, payment = env["DAPR_TEST_HTTP_SHOP"]+"/v1.0", env["DAPR_TEST_HTTP_PAYMENT"]+"/v1.0"
	m.Run()
	if _, err := send(http.MethodDelete, api+"/environment", ""); err != nil {
		log.Fatal(err)
	}
}

func TestAnApprovalExpiresAfterThreeDays(t *testing.T) {
	call(t, api+"/reset", `{"timeout": "2m"}`)
	order(t, "a", 50)
	call(t, api+"/advance", `{"by": "71h", "timeout": "2m"}`)
	expect(t, shop+"/workflows/dapr/a", `"RUNNING"`, 1)
	expect(t, shop+"/state/statestore/reserved-a", "hat", 1)
	call(t, api+"/advance", `{"by": "1h", "timeout": "2m"}`)
	expect(t, shop+"/workflows/dapr/a", `"FAILED"`, 1)
	expect(t, shop+"/state/statestore/reserved-a", "hat", 0)
}

func TestAPaymentThatFailsTwiceIsTriedAgain(t *testing.T) {
	call(t, api+"/reset", `{"timeout": "2m"}`)
	call(t, api+"/faults", `{"app": "payment", "name": "charges", "kind": "error", "count": 2}`)
	order(t, "b", 2)
	call(t, api+"/advance", `{"by": "1m", "timeout": "2m"}`) // the workflow pauses before each retry
	expect(t, shop+"/workflows/dapr/b", `"COMPLETED"`, 1)
	expect(t, api+"/calls?from=shop&to=payment", `"method":`, 3)
	expect(t, api+"/calls?from=shop&to=payment", `"injected":true`, 2)
}

func TestAnEventThatArrivesTwiceLeavesTheSameReceipt(t *testing.T) {
	call(t, api+"/reset", `{"timeout": "2m"}`)
	call(t, api+"/faults", `{"app": "payment", "kind": "duplicate", "count": 1}`)
	order(t, "c", 2)
	expect(t, api+"/events?topic=orders", `"cloudEvent":`, 1)
	expect(t, payment+"/state/statestore/c", "30", 1)
	if answer := call(t, payment+"/state/statestore/bulk", `{"keys": ["c"]}`); strings.Contains(answer, `"etag":"1"`) {
		t.Fatalf("the receipt was saved only once: %s", answer)
	}
}

func order(t *testing.T, id string, count int) {
	t.Helper()
	call(t, own+"/invoke/shop/method/orders", fmt.Sprintf(`{"id": %q, "item": "hat", "count": %d}`, id, count))
	call(t, api+"/quiet", `{"timeout": "2m"}`)
}

// expect checks how often an answer has a text.
func expect(t *testing.T, url, text string, times int) {
	t.Helper()
	if answer := call(t, url, ""); strings.Count(answer, text) != times {
		t.Fatalf("expected %s %d times in %s", text, times, answer)
	}
}

// call sends a POST if there is a body, and else a GET.
func call(t *testing.T, url, body string) string {
	t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	answer, err := send(method, url, body)
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

func send(method, url, body string) ([]byte, error) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(url, api+"/") {
		req.Header.Set("Authorization", "Bearer "+os.Getenv("DAPR_TEST_TOKEN"))
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s %s", method, url, res.Status, answer)
	}
	return answer, err
}
