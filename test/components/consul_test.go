package components

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	contrib "github.com/dapr/components-contrib/nameresolution"
	library "github.com/dapr/components-contrib/nameresolution/hashicorp/consul"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// healthy registers a sidecar with a check that passes at once, and makes no request.
const healthy = "selfRegister: true\nchecks: [{name: alive, ttl: 1h, status: passing}]\n"

// replica is a sidecar whose address is 127.0.0.1:port. Nothing connects to it.
func replica(appID string, port int) contrib.Instance {
	return contrib.Instance{AppID: appID, Address: "127.0.0.1", DaprHTTPPort: port + 1000, DaprInternalPort: port, AppPort: 3000}
}

func consulConfiguration(t *testing.T, agent, text string) (configuration any) {
	t.Helper()
	if !strings.Contains(text, "client:") {
		text += "\nclient: {address: AGENT}"
	}
	require.NoError(t, yaml.Unmarshal([]byte(strings.ReplaceAll(text, "AGENT", fmt.Sprintf("%q", agent))), &configuration))
	return configuration
}

func tryConsul(t *testing.T, agent, text string, me contrib.Instance) (nameresolution.Resolver, error) {
	t.Helper()
	return nameresolution.Open(t.Context(), nameresolution.Options{Driver: "consul", Configuration: consulConfiguration(t, agent, text), Instance: me}, newLog(t))
}

func openConsul(t *testing.T, agent, text string, me contrib.Instance) nameresolution.Resolver {
	t.Helper()
	r, err := tryConsul(t, agent, text, me)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, r.Close()) })
	return r
}

// openDaprsConsul opens the resolver that Dapr's sidecars have.
func openDaprsConsul(t *testing.T, agent, text string, me contrib.Instance) nameresolution.Resolver {
	t.Helper()
	r := library.NewResolver(telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, r.Init(t.Context(), contrib.Metadata{Instance: me, Configuration: consulConfiguration(t, agent, text)}))
	return r
}

func resolved(t *testing.T, r nameresolution.Resolver, appID string) string {
	t.Helper()
	address, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: appID})
	if err != nil {
		return err.Error()
	}
	return address
}

// finds waits until the resolver returns an address or an error that contains the text.
func finds(t *testing.T, r nameresolution.Resolver, appID, text string) {
	t.Helper()
	eventually.NoError(t, eventually.Limit, func() error {
		if got := resolved(t, r, appID); !strings.Contains(got, text) {
			return fmt.Errorf("%s resolves to %q, want %q", appID, got, text)
		}
		return nil
	})
}

func TestConsul(t *testing.T) {
	t.Parallel()
	agent := servers.Consul(t)
	register := func(t *testing.T, service string) {
		t.Helper()
		must(t, http.MethodPut, "http://"+agent.Address+"/v1/agent/service/register", service)
	}

	t.Run("beside Dapr", func(t *testing.T) {
		ours, daprs := openConsul(t, agent.Address, healthy, replica("new", 1)), openDaprsConsul(t, agent.Address, healthy, replica("old", 2))
		finds(t, ours, "old", "127.0.0.1:2")
		finds(t, daprs, "new", "127.0.0.1:1")
	})

	t.Run("registered by others", func(t *testing.T) {
		r := openConsul(t, agent.Address, "daprPortMetaKey: sidecar", replica("caller", 1))
		finds(t, r, "others", "no healthy services found with AppID 'others'")
		register(t, `{"ID": "sick", "Name": "others", "Meta": {"sidecar": "5"}, "Check": {"TTL": "1h"}}`)
		register(t, `{"ID": "bare", "Name": "others"}`)
		finds(t, r, "others", "sidecar missing from meta")
		register(t, `{"ID": "on-node", "Name": "others", "Meta": {"sidecar": "6"}}`)
		finds(t, r, "others", "127.0.0.1:6")
		for range 4 {
			require.Equal(t, "127.0.0.1:6", resolved(t, r, "others"))
		}
		register(t, `{"ID": "v6", "Name": "others", "Address": "::1", "Meta": {"sidecar": "7"}}`)
		finds(t, r, "others", "[::1]:7")
	})

	t.Run("a vanished replica", func(t *testing.T) {
		r := openConsul(t, agent.Address, healthy+"useCache: true", replica("pair", 1))
		openConsul(t, agent.Address, healthy, replica("pair", 2))
		finds(t, r, "pair", "127.0.0.1:1")
		finds(t, r, "pair", "127.0.0.1:2")
		r.(nameresolution.Invalidator).Invalidate("pair", "", "127.0.0.1:1")
		for range 4 {
			require.Equal(t, "127.0.0.1:2", resolved(t, r, "pair"))
		}
		r.(nameresolution.Invalidator).Invalidate("pair", "", "127.0.0.1:2")
		require.Equal(t, "127.0.0.1:1", resolved(t, r, "pair"), "it may be back")
	})

	t.Run("maintenance mode", func(t *testing.T) {
		r := openConsul(t, agent.Address, healthy, replica("caller", 1))
		register(t, `{"Name": "serviced", "Meta": {"DAPR_PORT": "2"}, "Check": {"TTL": "1h"}}`)
		_, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "serviced"})
		require.ErrorContains(t, err, "no healthy services")
		require.NotErrorIs(t, err, nameresolution.ErrOutOfService, "a sidecar that only pauses fails its check too")
		must(t, http.MethodPut, "http://"+agent.Address+"/v1/agent/service/maintenance/serviced?enable=true", "")
		finds(t, r, "serviced", "maintenance mode")
		_, err = r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "serviced"})
		require.ErrorIs(t, err, nameresolution.ErrOutOfService)
	})

	t.Run("a silent agent", func(t *testing.T) {
		if testing.Short() {
			t.Skip("slow")
		}
		cable := servers.NewCable(t, agent.Address)
		r := openConsul(t, cable.Address, healthy, replica("quiet", 1))
		finds(t, r, "quiet", "127.0.0.1:1")
		noticed := cable.ForgetAndWatch(t)
		register(t, `{"Name": "quiet", "Meta": {"DAPR_PORT": "2"}}`)
		require.Regexp(t, `^127\.0\.0\.1:[12]$`, resolved(t, r, "quiet"))
		eventually.True(t, noticed, "the resolver gives up its silent connections")
		finds(t, r, "quiet", "127.0.0.1:2")
	})

	t.Run("the agent restarts", func(t *testing.T) {
		r := openConsul(t, agent.Address, healthy, replica("early", 1))
		finds(t, r, "early", "127.0.0.1:1")
		agent.Kill(t)
		require.Equal(t, "127.0.0.1:1", resolved(t, r, "early"))
		require.Contains(t, resolved(t, r, "late"), "cannot ask the Consul agent at "+agent.Address)
		late := openConsul(t, agent.Address, healthy, replica("late", 2))
		agent.Start(t)
		finds(t, late, "early", "127.0.0.1:1")
		finds(t, r, "late", "127.0.0.1:2")
	})
}

// mockAgent passes each write, with its token and its body, to the channel. It holds blocking queries.
func mockAgent(t *testing.T, read http.HandlerFunc) (url string, writes <-chan string) {
	t.Helper()
	written := make(chan string, 100)
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case r.URL.Path == "/v1/status/leader":
			fmt.Fprint(w, `"127.0.0.1:8300"`)
		case r.Header.Get("X-Consul-Token") == "wrong":
			http.Error(w, "Permission denied", http.StatusForbidden)
		case r.Method == http.MethodPut:
			written <- strings.TrimSpace(fmt.Sprintln(r.URL, r.Header.Get("X-Consul-Token"), r.Header.Get("Authorization"), string(body)))
		case strings.HasPrefix(r.URL.Path, "/v1/agent/service/"):
			<-r.Context().Done()
		default:
			read(w, r)
		}
	})), written
}

const oneReplica = `[{"Node": {"Address": "127.0.0.1"}, "Service": {"Meta": {"DAPR_PORT": "1"}}}]`

func TestConsulSendsWhatDaprSends(t *testing.T) {
	t.Parallel()
	for name, configuration := range map[string]string{
		"defaults": "selfRegister: true",
		"settings": `
client: {address: AGENT, token: secret, datacenter: west, httpAuth: {username: ann, password: pw}}
selfRegister: true
tags: [dapr, v1]
meta: {team: shop}
checks: [{name: script, args: [check, --quick], interval: 5s, deregisterCriticalServiceAfter: 1m}]
queryOptions: {useCache: true, maxAge: 5000000000, filter: Checks.ServiceTags contains dapr, near: _agent, namespace: ignored, nodeMeta: {rack: a}}`,
		"advanced": `
daprPortMetaKey: sidecar
queryOptions: {requireConsistent: true, datacenter: east, token: other, waitIndex: 7}
advancedRegistration:
  name: shop
  port: 80
  weights: {passing: 3, warning: 1}
  taggedAddresses: {lan: {address: 127.0.0.1, port: 81}}
  check: {name: script, args: [check], interval: 5s}
  connect: {sidecarService: {checks: [{args: [proxy]}], proxy: {upstreams: [{destinationName: db, localBindPort: 82}]}}}`,
	} {
		t.Run(name, func(t *testing.T) {
			var sent [2][]string
			for i, open := range []func(*testing.T, string, string, contrib.Instance) nameresolution.Resolver{openDaprsConsul, openConsul} {
				reads := make(chan string, 100)
				agent, writes := mockAgent(t, func(w http.ResponseWriter, r *http.Request) {
					reads <- fmt.Sprintln(r.URL, r.Header.Get("X-Consul-Token"), r.Header.Get("Cache-Control"))
					fmt.Fprint(w, oneReplica)
				})
				resolved(t, open(t, agent, configuration, replica("shop", 1)), "orders")
				sent[i] = []string{next(t, writes), next(t, reads)}
			}
			assert.Equal(t, sent[0], sent[1])
		})
	}
}

func TestConsulRefuses(t *testing.T) {
	t.Parallel()
	agent, _ := mockAgent(t, http.NotFound)
	for configuration, want := range map[string]string{
		"selfRegister: true\nclient: {address: AGENT, token: wrong}": "the token has service:write",
		"selfRegister: sure": "selfRegister",
	} {
		_, err := tryConsul(t, agent, configuration, replica("shop", 1))
		require.ErrorContains(t, err, want)
	}
}

// Until an agent has joined its cluster, it cannot resolve a token, and denies every request that needs one.
func TestConsulAgentJoinsLate(t *testing.T) {
	t.Parallel()
	var joined, registered atomic.Bool
	agent := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case joined.Load() && r.Method == http.MethodPut:
			registered.Store(true)
		case joined.Load():
			<-r.Context().Done()
		case r.URL.Path == "/v1/status/leader":
			http.Error(w, "No known Consul servers", http.StatusInternalServerError)
		default:
			http.Error(w, "Permission denied", http.StatusForbidden)
		}
	}))
	openConsul(t, agent, "selfRegister: true", replica("shop", 1))
	joined.Store(true)
	eventually.True(t, registered.Load, "the sidecar registers")
}

// A reload opens the new resolver before it closes the old one.
func TestConsulKeepsTheServiceInAReload(t *testing.T) {
	t.Parallel()
	agent, writes := mockAgent(t, http.NotFound)
	const configuration = "selfRegister: true\nselfDeregister: true"
	old, current := openConsul(t, agent, configuration, replica("shop", 1)), openConsul(t, agent, configuration, replica("shop", 1))
	require.NoError(t, old.Close())
	for len(writes) > 0 {
		require.NotContains(t, <-writes, "deregister")
	}
	require.NoError(t, current.Close())
	for !strings.HasPrefix(next(t, writes), "/v1/agent/service/deregister/shop-127.0.0.1-1001") {
		t.Log("a registration was repeated")
	}
}

func TestConsulThatHangs(t *testing.T) {
	t.Parallel()
	var hangs atomic.Bool
	agent, _ := mockAgent(t, func(w http.ResponseWriter, r *http.Request) {
		if hangs.Load() {
			<-r.Context().Done()
		}
		fmt.Fprint(w, oneReplica)
	})
	r := openConsul(t, agent, "", replica("shop", 1))
	finds(t, r, "orders", "127.0.0.1:1")
	hangs.Store(true)
	var calls sync.WaitGroup
	for range 10 {
		calls.Go(func() { assert.Equal(t, "127.0.0.1:1", resolved(t, r, "orders")) })
	}
	calls.Wait()
}
