//go:build ignore

// Package tests tests the sample. Run in the folder above: dapr test -f . -- go test -count=1 tests/checkout_test.go
package tests

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
)

var (
	world   = os.Getenv("DAPR_TEST_URL")
	own     = "http://127.0.0.1:" + os.Getenv("DAPR_HTTP_PORT") + "/v1.0"
	shop    = os.Getenv("DAPR_TEST_HTTP_SHOP") + "/v1.0"
	payment = os.Getenv("DAPR_TEST_HTTP_PAYMENT") + "/v1.0"
)

func TestAnApprovalExpiresAfterThreeDays(t *testing.T) {
	call(t, world+"/reset", `{"timeout": "2m"}`)
	order(t, "a", 50)
	call(t, world+"/advance", `{"by": "71h", "timeout": "2m"}`)
	expect(t, shop+"/workflows/dapr/a", `"RUNNING"`, 1)
	expect(t, shop+"/state/statestore/reserved-a", "hat", 1)
	call(t, world+"/advance", `{"by": "1h", "timeout": "2m"}`)
	expect(t, shop+"/workflows/dapr/a", `"FAILED"`, 1)
	expect(t, shop+"/state/statestore/reserved-a", "hat", 0)
}

func TestAPaymentThatFailsTwiceIsTriedAgain(t *testing.T) {
	call(t, world+"/reset", `{"timeout": "2m"}`)
	call(t, world+"/faults", `{"app": "payment", "name": "charges", "kind": "error", "count": 2}`)
	order(t, "b", 2)
	call(t, world+"/advance", `{"by": "1m", "timeout": "2m"}`) // the workflow pauses before each retry
	expect(t, shop+"/workflows/dapr/b", `"COMPLETED"`, 1)
	expect(t, world+"/calls?from=shop&to=payment", `"method":`, 3)
	expect(t, world+"/calls?from=shop&to=payment", `"injected":true`, 2)
}

func TestAnEventThatArrivesTwiceLeavesTheSameReceipt(t *testing.T) {
	call(t, world+"/reset", `{"timeout": "2m"}`)
	call(t, world+"/faults", `{"app": "payment", "kind": "duplicate", "count": 1}`)
	order(t, "c", 2)
	expect(t, world+"/events?topic=orders", `"cloudEvent":`, 1)
	expect(t, payment+"/state/statestore/c", "30", 1)
	if answer := call(t, payment+"/state/statestore/bulk", `{"keys": ["c"]}`); strings.Contains(answer, `"etag":"1"`) {
		t.Fatalf("the receipt was saved only once: %s", answer)
	}
}

func order(t *testing.T, id string, count int) {
	t.Helper()
	call(t, own+"/invoke/shop/method/orders", fmt.Sprintf(`{"id": %q, "item": "hat", "count": %d}`, id, count))
	call(t, world+"/quiet", `{"timeout": "2m"}`)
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
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if strings.HasPrefix(url, world+"/") {
		req.Header.Set("Authorization", "Bearer "+os.Getenv("DAPR_TEST_TOKEN"))
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: %s %s %v", method, url, res.Status, answer, err)
	}
	return string(answer)
}
