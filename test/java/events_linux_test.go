package java

import (
	"net/http"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWaitsAndCarriedEvents(t *testing.T) {
	p := newProject(t)
	p.start(t, "--app-id books --dapr-http-port "+p.httpPort, append(p.Command("shop.Ledger"), "open")...)
	await(t, p.httpPort, http.MethodPost, "workflows/dapr/shop.Ledger/start?instanceID=l", `""`, "l")
	await(t, p.httpPort, http.MethodGet, "workflows/dapr/l", "", "RUNNING")

	report := p.run(t, 1, "dapr workflow check --app-id books --start-timeout 4m --", append(p.Command("shop.Ledger"), "begin")...)
	assert.Contains(t, report, "was a wait for the event open, and is now a wait for the event begin")

	for n := range 8 {
		await(t, p.httpPort, http.MethodPost, "workflows/dapr/l/raiseEvent/entry", strconv.Itoa(n), "")
	}
	await(t, p.httpPort, http.MethodPost, "workflows/dapr/l/raiseEvent/open", "0", "")
	await(t, p.httpPort, http.MethodGet, "workflows/dapr/l", "", "01234567")
}
