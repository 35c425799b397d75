// useDapr runs the apps of dapr.yaml, with empty stores and a virtual clock.

package tests

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnApprovedOrderGetsAnInvoice(t *testing.T) {
	dapr := useDapr(t)
	id := order(dapr, "piano", 5000)
	dapr.Invoke("orders", "orders/"+id+"/approve", struct{}{})
	dapr.Quiet()

	require.Equal(t, "paid", result(dapr, id))
	require.Contains(t, dapr.Invoke("billing", "invoices/"+id, nil), `"total":5000`)
}

func TestALargeOrderExpiresAfterThreeDays(t *testing.T) {
	dapr := useDapr(t)
	id := order(dapr, "piano", 5000)
	dapr.Advance("71h")
	require.Empty(t, result(dapr, id))

	dapr.Advance("1h")
	require.Equal(t, "expired", result(dapr, id))
	require.Empty(t, dapr.Calls("orders", "billing"))
}

func TestAnOrderOutlastsAnOutageOfBilling(t *testing.T) {
	dapr := useDapr(t)
	dapr.Fault("error", map[string]any{"app": "billing", "count": 5})
	id := order(dapr, "hat", 20)
	dapr.Advance("1h")

	require.Equal(t, "paid", result(dapr, id))
	require.Len(t, dapr.Calls("orders", "billing"), 6)
	require.Len(t, dapr.Events("sales"), 1)
}

func order(dapr daprTest, item string, total int) string {
	return callOrders(dapr, "orders", map[string]any{"id": item + "-1", "item": item, "total": total})["id"]
}

func result(dapr daprTest, id string) string {
	return callOrders(dapr, "orders/"+id, nil)["result"]
}

func callOrders(dapr daprTest, method string, data any) (response map[string]string) {
	require.NoError(dapr.t, json.Unmarshal([]byte(dapr.Invoke("orders", method, data)), &response))
	return response
}
