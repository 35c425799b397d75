package components

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/sentry"
	"github.com/hyperdapr/dapr/pkg/sidecar"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// programVariable makes this test program run as daprd or sentry. The clients of clouds read the environment of their
// process, some only once, so each sidecar needs a process of its own.
const programVariable = "COMPONENTS_TEST_PROGRAM"

func init() {
	var err error
	switch os.Getenv(programVariable) {
	case "daprd":
		err = sidecar.Main(context.Background(), os.Args[1:], os.LookupEnv, os.Stdin, os.Stdout, os.Stderr)
	case "sentry":
		err = sentry.Main(context.Background(), os.Args[1:], os.LookupEnv, os.Stdout, os.Stderr)
	default:
		return
	}
	os.Exit(sidecar.ExitCode(err))
}

func thisProgram(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	require.NoError(t, err)
	return path
}

// sentryKeys is what a cloud knows of sentry.
type sentryKeys struct {
	anchors, issuer string
	keys            jose.JSONWebKeySet
}

// runningSentry issues certificates for a few seconds, until setTTL changes that.
type runningSentry struct {
	sentryKeys
	address, configFile string
}

func startSentry(t *testing.T) *runningSentry {
	t.Helper()
	dir, port, oidcPort := t.TempDir(), servers.FreePort(t), servers.FreePort(t)
	s := &runningSentry{address: "127.0.0.1:" + port, configFile: filepath.Join(t.TempDir(), "config.yaml")}
	s.setTTL(t, "6s")
	issuer := "http://127.0.0.1:" + oidcPort
	p := rig.Spawn(t, dir, thisProgram(t), []string{
		"--config", s.configFile, "--issuer-credentials", dir, "--port", port, "--listen-address", "127.0.0.1",
		"--metrics-port", servers.FreePort(t), "--metrics-listen-address", "127.0.0.1", "--healthz-port", servers.FreePort(t), "--healthz-listen-address", "127.0.0.1",
		"--jwt-enabled", "--jwt-issuer", issuer,
		"--oidc-enabled", "--oidc-server-listen-address", "127.0.0.1", "--oidc-server-listen-port", oidcPort, "--oidc-server-tls-enabled=false",
	}, []string{programVariable + "=sentry", "NAMESPACE=default"})
	p.WaitLog("OIDC server is listening")

	var discovered struct {
		Issuer string
		Keys   string `json:"jwks_uri"`
	}
	require.NoError(t, json.Unmarshal([]byte(must(t, http.MethodGet, issuer+"/.well-known/openid-configuration", "")), &discovered))
	require.NoError(t, json.Unmarshal([]byte(must(t, http.MethodGet, discovered.Keys, "")), &s.keys))
	anchors, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	require.NoError(t, err)
	s.anchors, s.issuer = string(anchors), discovered.Issuer
	return s
}

func (s *runningSentry) setTTL(t *testing.T, ttl string) {
	t.Helper()
	config := "{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: sentry}, spec: {mtls: {workloadCertTTL: " + ttl + "}}}"
	require.NoError(t, atomicfile.WriteFile(s.configFile, []byte(config), 0o600))
}

// join returns the settings of a sidecar that gets its certificate and a JWT for the audience from this sentry.
func (s *runningSentry) join(audience string) rig.Given {
	return rig.Given{
		Args: []string{"--enable-mtls", "--sentry-address", s.address, "--sentry-request-jwt-audiences", audience},
		Env:  []string{"DAPR_TRUST_ANCHORS=" + s.anchors},
	}
}

// cloudUser is a component that logs in.
type cloudUser struct {
	name, typ string
	settings  settings
	// call is the method, the path and the body of a request that makes it call its service. NAME stands for its name.
	// Without one, it does so when it opens, or in the background.
	call string
	// principal is the client ID or role under which the service sees it.
	principal string
	// keepsConnection says that it logs in once for each connection.
	keepsConnection bool
	// optional is ignoreErrors.
	optional bool
}

const (
	getState      = "GET /v1.0/state/NAME/a "
	getSecret     = "GET /v1.0/secrets/NAME/a "
	publishEvent  = "POST /v1.0/publish/NAME/orders {}"
	createRequest = `POST /v1.0/bindings/NAME {"operation": "create", "data": {"message": "m"}}`
)

func resourcesOf(t *testing.T, users []cloudUser) string {
	t.Helper()
	var all []string
	for _, u := range users {
		var items []settings
		for setting, value := range u.settings {
			items = append(items, settings{"name": setting, "value": value})
		}
		metadata, err := json.Marshal(items)
		require.NoError(t, err)
		all = append(all, fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec: {type: %s, version: v1, ignoreErrors: %t, metadata: %s}\n",
			u.name, u.typ, u.optional, metadata))
	}
	return strings.Join(all, "---\n")
}

func (c *mockCloud) startSidecar(t *testing.T, g rig.Given, users ...cloudUser) *rig.Sidecar {
	t.Helper()
	g.Program, g.Resources = thisProgram(t), resourcesOf(t, users)
	g.Env = slices.Concat(g.Env, c.env(t), []string{programVariable + "=daprd"})
	s := rig.StartSidecar(t, "shop", g)
	s.Client.Timeout = patience // the sidecar does not limit the calls of bindings
	return s
}

// expect waits until each component has called its service with a token that it got for the proof.
func (c *mockCloud) expect(s *rig.Sidecar, proof string, users ...cloudUser) {
	s.T.Helper()
	waiting := slices.Clone(users)
	eventually.NoError(s.T, patience, func() error {
		var errs []error
		waiting = slices.DeleteFunc(waiting, func(u cloudUser) bool {
			err := c.check(s, proof, u)
			errs = append(errs, err)
			return err == nil
		})
		return errors.Join(errs...)
	})
}

func (c *mockCloud) check(s *rig.Sidecar, proof string, u cloudUser) error {
	if u.call != "" {
		parts := strings.SplitN(strings.ReplaceAll(u.call, "NAME", u.name), " ", 3)
		// Only the cryptography API reads the headers about keys.
		a, err := s.Try(parts[0], parts[1], parts[2], "Content-Type: application/json", "dapr-key-name: a", "dapr-key-wrap-algorithm: RSA-OAEP-256")
		if err != nil {
			return err
		}
		if a.Status >= http.StatusMultipleChoices {
			return fmt.Errorf("%s responds with %d %s", u.name, a.Status, a.Body)
		}
	}
	if got := c.lastProof(u.principal); got != proof {
		return fmt.Errorf("%s has logged in with %q, not with %q", u.name, got, proof)
	}
	return nil
}

func TestCloudLogin(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for a certificate to expire")
	}
	t.Parallel()
	authority := startSentry(t)
	for title, test := range map[string]func(*testing.T, *mockCloud, *runningSentry){
		"SPIFFE": testSPIFFELogin, "workload identities": testWorkloadIdentities, "no JWT for Azure": testOtherLoginsWithMTLS,
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			test(t, startMockCloud(t, authority.sentryKeys), authority)
		})
	}
}

func testSPIFFELogin(t *testing.T, cloud *mockCloud, authority *runningSentry) {
	t.Helper()
	// With this age, each command needs a new connection.
	redis := settings{"redisHost": cloud.redis(t), "useEntraID": "true", "maxConnAge": "1ms"}
	bus := settings{"namespaceName": cloud.serviceBus(t, servers.AMQP(t)), "disableEntityManagement": "true"}
	vault, database := settings{"vaultName": "shop"}, cloud.postgreSQL(t)
	appConfig := settings{"host": cloud.tlsURL, "subscribePollInterval": "200ms"}
	atAzure := []cloudUser{
		{name: "blobs", typ: "state.azure.blobstorage", call: getState, settings: settings{"endpoint": cloud.tlsURL, "accountName": "shop", "containerName": "c"}},
		{name: "cosmos", typ: "state.azure.cosmosdb", call: getState, settings: settings{"url": cloud.tlsURL, "database": "d", "collection": "c"}},
		{name: "vault", typ: "secretstores.azure.keyvault", call: getSecret, settings: vault},
		{name: "keys", typ: "crypto.azure.keyvault", call: "PUT /v1.0-alpha1/crypto/NAME/encrypt text", settings: vault},
		{name: "config", typ: "configuration.azure.appconfig", call: "GET /v1.0/configuration/NAME?key=a ", settings: appConfig},
		{name: "watched", typ: "configuration.azure.appconfig", settings: appConfig},
		{name: "locks", typ: "lock.redis", call: `POST /v1.0-alpha1/lock/NAME {"resourceId": "a", "lockOwner": "o", "expiryInSeconds": 1}`, settings: redis},
		{name: "streams", typ: "pubsub.redis", call: publishEvent, settings: redis},
		{name: "input", typ: "bindings.azure.storagequeues", settings: settings{"endpoint": cloud.tlsURL, "accountName": "shop", "queueName": "q", "pollingInterval": "200ms"}},
		{name: "bus", typ: "pubsub.azure.servicebus.topics", call: publishEvent, settings: bus, keepsConnection: true},
		{name: "queue", typ: "bindings.azure.servicebusqueues", call: createRequest, settings: with(bus, settings{"queueName": "q", "direction": "output"}), keepsConnection: true},
		{name: "flexible", typ: "bindings.postgresql", settings: settings{"connectionString": database, "useAzureAD": "true"}, keepsConnection: true},
	}
	atAWS := []cloudUser{
		{name: "table", typ: "state.aws.dynamodb", call: getState, settings: settings{"table": "t"}},
		{name: "manager", typ: "secretstores.aws.secretmanager", call: getSecret, settings: settings{}},
		{name: "output", typ: "bindings.aws.sns", call: createRequest, settings: settings{"topicArn": "t"}},
		// It only receives, so no call gives its driver the next certificate.
		{name: "subscriber", typ: "pubsub.aws.snssqs", settings: settings{"accountID": "123456789012"}},
		{name: "rds", typ: "bindings.postgresql", settings: settings{"connectionString": database, "useAWSIAM": "true"}, keepsConnection: true},
	}
	// Each component has a principal of its own, and another one in each edition of the resources.
	edition := func(suffix string) (users []cloudUser) {
		for _, u := range atAzure {
			u.principal = u.name + suffix
			u.settings = with(u.settings, settings{"azureTenantId": "tenant", "azureClientId": u.principal})
			users = append(users, u)
		}
		for _, u := range atAWS {
			u.principal = u.name + suffix
			u.settings = with(u.settings, settings{"region": "eu-west-1", "trustAnchorArn": "anchor", "trustProfileArn": "profile", "assumeRoleArn": u.principal})
			users = append(users, u)
		}
		return users
	}
	g := authority.join("other," + azureAudience)
	g.AppPort = rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/dapr/subscribe":
			fmt.Fprint(w, `[{"pubsubname": "subscriber", "topic": "orders", "route": "/orders"}]`)
		case "/input", "/configuration/watched/a":
		default:
			http.NotFound(w, r)
		}
	}))
	s := cloud.startSidecar(t, g, edition("-1")...)
	s.Await("the app subscribes", func() bool {
		return s.Call(http.MethodGet, "/v1.0/configuration/watched/subscribe?key=a&metadata.sentinelKey=a", "").Status == http.StatusOK
	})
	cloud.expect(s, firstSVID, edition("-1")...)

	cloud.expectRenewal()
	authority.setTTL(t, "1h")
	cloud.expect(s, renewedSVID, slices.DeleteFunc(edition("-1"), func(u cloudUser) bool { return u.keepsConnection })...)

	require.NoError(t, atomicfile.WriteFile(filepath.Join(s.ResourcesFolder, "resources.yaml"), []byte(resourcesOf(t, edition("-2"))), 0o600))
	cloud.expect(s, renewedSVID, edition("-2")...)
}

// testWorkloadIdentities gives a sidecar without mTLS the variables that AKS and EKS add to a pod.
func testWorkloadIdentities(t *testing.T, cloud *mockCloud, _ *runningSentry) {
	t.Helper()
	token, database := writeTemp(t, podToken), cloud.postgreSQL(t)
	users := []cloudUser{
		{name: "vault", typ: "secretstores.azure.keyvault", call: getSecret, principal: "azure", settings: settings{"vaultName": "shop"}},
		{name: "table", typ: "state.aws.dynamodb", call: getState, principal: "web-identity", settings: settings{"table": "t"}},
		{name: "rds", typ: "bindings.postgresql", principal: "web-identity", settings: settings{"connectionString": database, "useAWSIAM": "true", "region": "eu-west-1"}},
		{
			name: "bucket", typ: "bindings.gcp.bucket", call: `POST /v1.0/bindings/NAME {"operation": "get", "metadata": {"key": "a"}}`,
			principal: "google", settings: settings{"projectID": "shop", "bucket": "b"},
		},
	}
	anywhere := cloudUser{name: "anywhere", typ: "state.aws.dynamodb", optional: true, settings: settings{
		"table": "t", "trustAnchorArn": "anchor", "trustProfileArn": "profile", "assumeRoleArn": "role",
	}}
	s := cloud.startSidecar(t, rig.Given{Env: []string{
		"AZURE_AUTHORITY_HOST=https://login.microsoftonline.com/", "AZURE_TENANT_ID=tenant", "AZURE_CLIENT_ID=azure", "AZURE_FEDERATED_TOKEN_FILE=" + token,
		"AWS_ENDPOINT_URL_STS=" + cloud.url + "/web-identity/", "AWS_REGION=eu-west-1", "AWS_ROLE_ARN=web-identity", "AWS_WEB_IDENTITY_TOKEN_FILE=" + token,
	}}, append(users, anywhere)...)
	cloud.expect(s, ofPlatform, users...)
	s.WaitLog("it cannot authenticate with the app's SPIFFE identity: the sidecar has no certificate, so turn on mTLS")
}

// testOtherLoginsWithMTLS shows that SVIDs do not keep a component from EKS Pod Identity, or from a managed identity.
func testOtherLoginsWithMTLS(t *testing.T, cloud *mockCloud, authority *runningSentry) {
	t.Helper()
	vault := settings{"vaultName": "shop", "azureTenantId": "tenant", "azureClientId": "managed"}
	users := []cloudUser{
		{name: "vault", typ: "secretstores.azure.keyvault", call: getSecret, principal: "managed", settings: vault},
		{name: "manager", typ: "secretstores.aws.secretmanager", call: getSecret, principal: "pod-identity", settings: settings{"region": "eu-west-1"}},
	}
	insists := cloudUser{name: "insists", typ: "secretstores.azure.keyvault", settings: with(vault, settings{"azureAuthMethods": "SPIFFE"})}
	g := authority.join("other")
	g.Env = append(g.Env, "AWS_CONTAINER_CREDENTIALS_FULL_URI="+cloud.url+"/pod-identity", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE="+writeTemp(t, podToken))
	s := cloud.startSidecar(t, g, append(users, insists)...)
	cloud.expect(s, ofPlatform, users...)
	s.WaitLog("the sidecar has no JWT for Azure, so start sentry with --jwt-enabled, and add " + azureAudience)
}
