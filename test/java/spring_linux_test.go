package java

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// All stories happen while the developer's own copy of the app runs, which none of them may disturb.
func TestSpringBoot(t *testing.T) {
	p := newProject(t)
	shop := p.Command("shop.Shop")
	own := p.start(t, fmt.Sprintf("--app-id shop --app-port %s --dapr-http-port %s --dapr-grpc-port %s", p.appPort, p.httpPort, p.grpcPort), shop...)
	await(t, p.httpPort, http.MethodGet, "healthz", "", "")
	await(t, p.httpPort, http.MethodPost, "state/statestore", `[{"key": "cart", "value": "my own"}]`, "")

	t.Run("a sale passes through invocation, a topic and an actor", func(t *testing.T) {
		await(t, p.httpPort, http.MethodPost, "invoke/shop/method/sell", `{"item": "hat", "count": 7}`, "84")
		await(t, p.httpPort, http.MethodPost, "actors/Counter/hat/method/add", "0", "7")
	})

	t.Run("dapr test gives the app its port", func(t *testing.T) {
		command, err := json.Marshal(shop)
		require.NoError(t, err)
		p.write(t, "apps.yaml", fmt.Sprintf("version: 1\napps:\n- {appID: shop, appDirPath: ., appPort: %s, command: %s}\n", p.appPort, command))
		output := p.run(t, 0, `dapr test -f apps.yaml -- dapr invoke --app-id shop --method sell --data {"item":"cap","count":3}`)
		assert.Regexp(t, `(?m)^36$`, output)
	})

	t.Run("workflow check gives the app its port", func(t *testing.T) {
		await(t, p.httpPort, http.MethodPost, "workflows/dapr/shop.Renewal/start", "", "")
		// The worker connects before the port opens, so a short check could also pass with a port that is taken.
		guarded := append([]string{`test "$SERVER_PORT" = "$APP_PORT" && exec "$@"`, "sh"}, shop...)
		output := p.run(t, 0, "dapr workflow check --app-id shop --start-timeout 4m --output json -- sh -c", guarded...)
		assert.Regexp(t, `"sdk": "java",\s+"checked": 1,`, output)
	})

	t.Run("the sidecar calls the beans of a test", func(t *testing.T) {
		assert.Contains(t, p.run(t, 0, "dapr test --app-id shop --app-port 0 --", p.JUnit("shop.ShopTest")...), " 5 tests successful")
	})

	// This profile names the developer's own sidecar.
	const profile = "SPRING_PROFILES_ACTIVE=dev "
	p.write(t, "application-dev.properties", "dapr.client.grpc-endpoint=http://127.0.0.1:"+p.grpcPort)
	for name, around := range map[string]string{"in an IDE": "", "under dapr test": "dapr test --app-id shop --"} {
		t.Run("test classes share their beans "+name, func(t *testing.T) {
			// CouponTest has no beans, and ends an environment of its own between the other classes.
			output := p.run(t, 1, profile+around, p.JUnit("shop.BrokenTest", "shop.CartTest", "shop.CouponTest", "shop.DeliveryTest", "shop.MockTest")...)
			assert.Regexp(t, `\b4 tests successful[^\n]*\n\[ +1 tests failed`, output)
			assert.Regexp(t, `(?s)First warnings of the sidecar.*fails\(\) [^\n]*injected`, output, "the report comes before JUnit's summary")
			assert.Contains(t, output, "which mocks [] and not [bank]")
			assert.Len(t, own.Lines("work item stream established"), 1, "the workers of the developer's sidecar")
		})
	}

	t.Run("a test refuses the beans of a class without an environment", func(t *testing.T) {
		assert.Contains(t, p.run(t, 1, "", p.JUnit("shop.ApplicationTest", "shop.CartTest")...), "give every Spring test class a static DaprEnvironment")
	})

	assert.Contains(t, p.run(t, 0, "curl -sS 127.0.0.1:"+p.httpPort+"/v1.0/state/statestore/cart"), "my own")
}

// TestSpringBoot runs the other examples of the manual.
func TestExamplesWithoutSpring(t *testing.T) {
	p := newProject(t)
	assert.Contains(t, p.run(t, 0, "dapr run --app-id cart --", p.Command("shop.Cart")...), "== APP == 3 hats")

	p.write(t, ".dapr/components/vault.yaml", "apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: vault}\nspec: {type: secretstores.local.env, version: v1}\n")
	assert.Contains(t, p.run(t, 0, "STRIPE_KEY=k1 dapr run --app-id pay --", p.Command("shop.Pay")...), "== APP == paying with k1")

	p.start(t, "--app-id orders --dapr-http-port "+p.httpPort, p.Command("shop.Order")...)
	await(t, p.httpPort, http.MethodPost, "workflows/dapr/shop.Order/start?instanceID=o1", `"hat"`, "o1")
	await(t, p.httpPort, http.MethodPost, "workflows/dapr/o1/raiseEvent/approval", `"ada"`, "")
	await(t, p.httpPort, http.MethodGet, "workflows/dapr/o1", "", "hat for 12 EUR, approved by ada")
}
