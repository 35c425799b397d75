package actors

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestACrashedAppKeepsOnlyTheActorsThatNobodyElseCanHost(t *testing.T) {
	tier.Second(t, "waits until the app counts as down")
	t.Parallel()
	for _, check := range []string{"calls", "port"} {
		t.Run(check, func(t *testing.T) {
			t.Parallel()
			const types, timer = `{"entities":["Cart","Order"]}`, "/v1.0/actors/Order/a/timers/t"
			m := rig.NewMachine(t)
			port := servers.FreePortNumber(t)
			crash := rig.ServeAppOn(t, port, &cartApp{config: types})
			s := m.Start("shop", rig.Given{Resources: memoryForActors, AppPort: port, Env: []string{"DAPR_APP_RESTART_CHECK=" + check}})
			s.WaitLog("hosting the actor types Cart, Order")
			s.Call("POST", "/v1.0/actors/Order/a/method/add", "").Is(t, 200, "")
			s.Call("POST", timer, `{"dueTime":"1h"}`).Is(t, 204, "")
			other := hostCarts(m, &cartApp{config: cartTypes}, rig.Given{})
			callAll := func() {
				for i := range 30 {
					other.Call("POST", fmt.Sprint(carts, i, "/method/add"), "").Is(t, 200, "")
				}
			}

			crash()
			s.WaitLog("other replicas get the actor types Cart, because the app is not listening")
			callAll()
			s.Call("POST", "/v1.0/invoke/shop/method/m", "").Is(t, 200, "")
			s.WaitFor("/v1.0/healthz")
			s.Call("GET", "/v1.0/healthz?events=true", "").IsError(t, 500, "ERR_HEALTH_NOT_READY", "the app is not listening")

			restarted := &cartApp{config: types}
			rig.ServeAppOn(t, port, restarted)
			s.Await("the actors return", func() bool {
				callAll()
				return restarted.count("PUT /actors/Cart") > 0
			})
			require.Equal(t, http.StatusOK, s.Call("GET", timer, "").Status)
		})
	}
}
