package states

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// Redis looks at as many keys as the limit says, returns those that match, and can repeat some.
func TestListWithShortPages(t *testing.T) {
	all := make([]string, 5000)
	all[10], all[2000], all[2001], all[2002], all[4990] = "order-a", "order-b", "order-b", "order-c", "order-d"
	var requests atomic.Int32
	sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		from, _ := strconv.Atoi(r.FormValue("token"))
		limit, _ := strconv.Atoi(r.FormValue("limit"))
		var page Page
		for _, key := range all[from:min(from+limit, len(all))] {
			if strings.HasPrefix(key, r.FormValue("prefix")) {
				page.Keys = append(page.Keys, key)
			}
		}
		if from+limit < len(all) {
			page.Token = strconv.Itoa(from + limit)
		}
		_ = json.NewEncoder(w).Encode(page)
	}))
	defer sidecar.Close()
	store := Store{"orders", sidecarapi.At(sidecar.Listener.Addr().String())}

	for _, limit := range []int{0, 1, 2, 3, 100} {
		requests.Store(0)
		var keys []string
		for q := (Query{Prefix: "order-", Limit: limit}); ; {
			page, err := store.List(t.Context(), q)
			require.NoError(t, err)
			keys = append(keys, page.Keys...)
			if q.Token = page.Token; q.Token == "" {
				break
			}
			require.GreaterOrEqual(t, len(page.Keys), limit, "only the last page is short")
		}
		require.Equal(t, []string{"order-a", "order-b", "order-c", "order-d"}, keys, "limit %d", limit)
		require.Less(t, int(requests.Load()), 50, "limit %d", limit)
	}
}
