package all

import (
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/sidecar"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// validSettings has NAME=VALUE for each type with a dry run. HOST and PORT stand for the test's server, so that no
// driver uses a default address or looks for the credentials of a cloud. The first matching pattern counts.
var validSettings = [][2]string{
	{"binarystore.aws.s3", "bucket=b endpoint=http://HOST:PORT region=r accessKey=a secretKey=s"},
	{"binarystore.gcp.bucket", "bucket=b endpoint=http://HOST:PORT"},
	{"binarystore.localstorage", "rootPath=files"},
	{"bindings.aws.kinesis", "streamName=s endpoint=http://HOST:PORT region=r accessKey=a secretKey=s"},
	{"bindings.cron", "schedule=@hourly"},
	{"bindings.http", "url=http://HOST:PORT"},
	{"bindings.mysql", "url=tcp(HOST:PORT)/d"},
	{"bindings.smtp", "host=HOST port=PORT"},
	{"bindings.twilio.sendgrid", "apiKey=k"},
	{"bindings.twilio.sms", "fromNumber=1 accountSid=a authToken=t"},
	{"bindings.rabbitmq", "host=amqp://HOST:PORT queueName=q"},
	{"bindings.mqtt3", "url=tcp://HOST:PORT topic=t consumerID=c"},
	{"configuration.kubernetes", "configMapName=c"},
	{"configuration.postgres*", "connectionString=postgres://HOST:PORT/d table=t"},
	{"conversation.echo", ""},
	{"conversation.*", "key=k endpoint=http://HOST:PORT"},
	{"crypto.dapr.localstorage", "path=."},
	{"middleware.http.oauth2", "clientID=c authURL=http://HOST:PORT tokenURL=http://HOST:PORT"},
	{"middleware.http.oauth2clientcredentials", "clientID=c clientSecret=s scopes=s headerName=h tokenURL=http://HOST:PORT"},
	{"middleware.http.opa", "rego=package\thttp"},
	{"middleware.http.ratelimit", ""},
	{"middleware.http.routeralias", `routes={"/a":"/b"}`},
	{"middleware.http.routerchecker", "rule=a"},
	{"middleware.http.uppercase", ""},
	{"pubsub.jetstream", "natsURL=nats://HOST:PORT"},
	{"pubsub.mqtt3", "url=tcp://HOST:PORT"},
	{"pubsub.rabbitmq", "connectionString=amqp://HOST:PORT"},
	{"secretstores.local.env", ""},
	{"secretstores.local.file", "secretsFile=secrets.json"},
	{"state.azure.cosmosdb", "url=http://HOST:PORT masterKey=a2V5 database=d collection=c"},
	{"state.cassandra", "hosts=HOST port=PORT"},
	{"state.cockroachdb", "connectionString=postgres://HOST:PORT/d"},
	{"state.etcd", "endpoints=HOST:PORT"},
	{"state.jetstream", "natsURL=nats://HOST:PORT bucket=b"},
	{"state.mongodb", "host=HOST:PORT"},
	{"state.mysql", "connectionString=tcp(HOST:PORT)/d"},
	{"*.in-memory", ""},
	{"*.kafka", "brokers=HOST:PORT authType=none"},
	{"*.kubernetes*", ""},
	{"*.meilisearch", "host=http://HOST:PORT"},
	{"*.postgres*", "connectionString=postgres://HOST:PORT/d"},
	{"*.redis", "redisHost=HOST:PORT"},
	{"*.sqlite", "connectionString=data.db"},
}

// badValues has a value that is wrong for each of numbers, durations, sizes, choices, patterns, JSON and PEM. None is true.
var badValues = []string{"256MB", "-1", "1.5", "99999999999999999999", "a (b", "", "7d"}

// choosesServer matches the settings with which a driver could reach another server than that of the test. Only lint
// gets bad values for them.
var choosesServer = regexp.MustCompile(`(?i)host|url$|endpoint|server$|brokers|connectionString|^port$|arn$|^(access|secret|master|private)Key$|^region$`)

// namesFile matches the settings whose files lint only warns of, because the sidecar's machine may have them.
var namesFile = regexp.MustCompile(`(?i)^(pemPath|secretsFile|path|sslRootCert|kubeconfigPath|MTLS(Root|Client).*|tls_client_.*)$`)

// TestLintRejectsWhatTheSidecarRejects gives each setting of each driver bad values. A sidecar accepts a value if the
// component opens, or if the driver goes on to connect.
func TestLintRejectsWhatTheSidecarRejects(t *testing.T) {
	tier.Second(t, "opens thousands of components")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	t.Setenv("HOME", t.TempDir())
	rejected := 0
	for _, typ := range catalog.All() {
		if !dryrun.Supports(typ.Type) {
			continue
		}
		t.Run(typ.Type+"/"+typ.Version, func(t *testing.T) {
			t.Chdir(t.TempDir())
			server := listen(t)
			valid := server.settingsOf(t, typ)
			require.Empty(t, lint(t, declare(typ, valid)), "the valid settings")

			type attempt struct{ name, value, lint string }
			var attempts []attempt
			for _, name := range typ.Settings {
				fromSecret := declare(typ, with(valid, name, ""))
				for i, item := range fromSecret.Spec.Metadata {
					if item.Name == name {
						fromSecret.Spec.Metadata[i] = resource.NameValuePair{Name: name, SecretKeyRef: &resource.SecretKeyRef{Name: "s"}}
					}
				}
				assert.Empty(t, lint(t, fromSecret), "%s comes from a secret", name)
				for _, value := range badValues {
					attempts = append(attempts, attempt{name, value, lint(t, declare(typ, with(valid, name, value)))})
				}
			}
			require.Zero(t, server.connections(t), "lint has connected")
			created, err := os.ReadDir(".")
			require.NoError(t, err)
			require.Empty(t, created, "lint has created files")

			require.NoError(t, os.WriteFile("secrets.json", []byte("{}"), 0o600))
			require.Empty(t, server.open(t, typ, valid, true), "the valid settings")
			for _, a := range attempts {
				if choosesServer.MatchString(a.name) && !strings.HasSuffix(typ.Type, ".sqlite") || namesFile.MatchString(a.name) {
					continue
				}
				sidecar := server.open(t, typ, with(valid, a.name, a.value), a.lint == "")
				assert.Equal(t, sidecar == "", a.lint == "", "%s is %q\nsidecar: %s\nlint: %s", a.name, a.value, sidecar, a.lint)
				if a.lint != "" {
					rejected++
				}
			}
		})
	}
	require.Greater(t, rejected, 1000)
}

func TestLintOpensNoDriverWithoutADryRun(t *testing.T) {
	t.Chdir(t.TempDir())
	localStorage := *catalog.Find("bindings.localstorage", "")
	require.Empty(t, lint(t, declare(localStorage, map[string]string{"rootPath": "files"})))
	require.NoDirExists(t, "files")
	require.Contains(t, lint(t, declare(localStorage, map[string]string{"direction": "out"})), `direction "out" is not known`)
}

func TestTheManualListsTheTypesThatLintCannotCheck(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/components.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(manual), "\n## Check a component\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^\| \x60(\w+)\x60 \| (.*) \|$`).FindAllStringSubmatch(section, -1) {
		for driver := range strings.SplitSeq(strings.ReplaceAll(row[2], "`", ""), ", ") {
			listed = append(listed, row[1]+"."+driver)
		}
	}
	require.Equal(t, dryrun.Unsupported(), listed)
}

func TestLintLocatesValues(t *testing.T) {
	t.Chdir(t.TempDir())
	const component, configuration = "kind: Component\nspec:\n  type: ", "kind: Configuration\nspec:\n  nameResolution: "
	for text, want := range map[string]string{
		component + "vector.sqlite\n  metadata:\n  - {name: connectionString, value: a.db}\n  - {name: maxMemory, value: 256MB}":             `:8: spec.metadata\[1\].value: maxMemory`,
		component + "vector.sqlite\n  metadata:\n  - {name: maxMemory, value: 256MB}\n  - {name: connectionString, envRef: DB}":              `:7: spec.metadata\[0\].value: maxMemory`,
		component + "vector.in-memory\n  metadata: [{name: maxMemory, value: '{{ .Values.memory }}'}]":                                       `^$`,
		component + "vector.in-memory\n  ignoreErrors: true\n  metadata: [{name: maxMemory, value: 256MB}]":                                  `^warning: `,
		component + "conversation.openai\n  metadata: [{name: key, secretKeyRef: {name: k}}, {name: api, value: talk}]":                      `\[1\].value: the metadata "api" is "talk"`,
		component + "pubsub.rabbitmq\n  metadata: [{name: host, envRef: URL}, {name: protocol, value: amqps}]":                               `^$`,
		component + "pubsub.kafka\n  metadata: [{name: brokers, envRef: B}, {name: authType, value: sasl}]":                                  `\[1\].value: authType is "sasl"`,
		component + "state.redis\n  metadata: [{name: redisHost, value: 'redis://ann:hunter2@h'}]":                                           `redisHost is not an address`,
		component + "state.sqlite\n  metadata: [{name: connectionString, value: 'a.db?_pragma=busy_timeout(1)'}]":                            `connectionString: found forbidden`,
		component + "state.sqlite\n  metadata: [{name: connectionString, value: '{appID}.db'}, {name: timeout, value: 1d}]":                  `^$`,
		component + "state.jetstream\n  metadata: [{name: natsURL, value: 'nats://a:hunter2 @h'}, {name: bucket, value: b}]":                 `natsURL is not valid`,
		component + "state.postgresql\n  metadata: [{name: connectionString, value: 'host=h sslmode=on password=hunter2'}]":                  `sslmode is invalid`,
		component + "state.postgresql\n  metadata: [{name: connectionString, value: 'host=h sslrootcert=/in/the/pod.pem'}]":                  `^$`,
		component + "pubsub.redis\n  metadata: [{name: redisHost, envRef: H}, {name: streamTTL, value: 1h}, {name: maxLenApprox, value: 9}]": `^warning: .*\[1\].value: streamTTL has no effect`,
		configuration + "{component: nameformat, configuration: {format: a}}":                                                                `:5: spec.nameResolution.configuration: .*must contain {appid}`,
		configuration + "{component: kubernetes, configuration: {template: '{{.Pod}}'}}":                                                     `only {{.ID}}`,
		configuration + "{component: consul, configuration: {selfRegister: [1]}}":                                                            `name resolution consul: configuration`,
		configuration + "{component: sqlite, configuration: {connectionString: a.db, timeout: soon}}":                                        `'timeout'`,
		configuration + "{component: sqlite, configuration: {connectionString: a.db}}":                                                       `^$`,
	} {
		declared, err := resource.Parse("a.yaml", []byte("apiVersion: dapr.io/v1alpha1\nmetadata: {name: a}\n"+text))
		require.NoError(t, err, text)
		got := lint(t, declared[0])
		assert.Regexp(t, want, got, text)
		assert.NotContains(t, got, "hunter2")
	}
	require.NoFileExists(t, "a.db")
}

// lint returns the mistake in the values of a resource, or "".
func lint(t *testing.T, r resource.Resource) string {
	t.Helper()
	mistakes, err := valuecheck.Check(t.Context(), []resource.Resource{r}, sidecar.DryOpen)
	require.NoError(t, err)
	switch {
	case len(mistakes) == 0:
		return ""
	case mistakes[0].Harmless:
		return "warning: " + mistakes[0].Error()
	}
	return mistakes[0].Error()
}

func declare(typ catalog.Component, settings map[string]string) *resource.Component {
	c := &resource.Component{Spec: resource.ComponentSpec{Type: typ.Type, Version: typ.Version}}
	c.Metadata.Name = "c"
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		c.Spec.Metadata = append(c.Spec.Metadata, resource.NameValuePair{Name: name, Value: new(resource.Value(settings[name]))})
	}
	return c
}

func with(settings map[string]string, name, value string) map[string]string {
	settings = maps.Clone(settings)
	maps.DeleteFunc(settings, func(other, _ string) bool { return strings.EqualFold(name, other) })
	settings[name] = value
	return settings
}

// closingServer closes each connection at once.
type closingServer struct {
	address   string
	accepted  atomic.Int64
	onConnect atomic.Pointer[context.CancelFunc]
}

func listen(t *testing.T) *closingServer {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s, ended := &closingServer{address: listener.Addr().String()}, make(chan struct{})
	go func() {
		defer close(ended)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.accepted.Add(1)
			if cancel := s.onConnect.Load(); cancel != nil {
				(*cancel)()
			}
			conn.Close()
		}
	}()
	t.Cleanup(func() {
		listener.Close()
		<-ended
	})
	t.Setenv("STORAGE_EMULATOR_HOST", s.address) // Google's client then needs no credentials
	return s
}

// connections returns how many connections others have made. Its own one waits for those in the backlog.
func (s *closingServer) connections(t *testing.T) int64 {
	t.Helper()
	conn, err := net.Dial("tcp", s.address)
	require.NoError(t, err)
	defer conn.Close()
	_, _ = conn.Read(make([]byte, 1))
	return s.accepted.Add(-1)
}

func (s *closingServer) settingsOf(t *testing.T, typ catalog.Component) map[string]string {
	t.Helper()
	i := slices.IndexFunc(validSettings, func(row [2]string) bool { return typ.Matches(row[0]) })
	require.NotEqual(t, -1, i, "add the type to validSettings, or to the list in package dryrun")
	host, port, _ := net.SplitHostPort(s.address)
	settings := make(map[string]string)
	for pair := range strings.SplitSeq(strings.NewReplacer("HOST", host, "PORT", port).Replace(validSettings[i][1]), " ") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			settings[name] = value
		}
	}
	return settings
}

// open returns why a sidecar rejects the settings, or "". With quick, it stops at the first connection, which may be a
// late one of an earlier attempt.
func (s *closingServer) open(t *testing.T, typ catalog.Component, settings map[string]string, quick bool) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if quick {
		s.onConnect.Store(&cancel)
		defer s.onConnect.Store(nil)
	}
	spec, err := declare(typ, settings).Resolve(ctx, resource.Env{})
	require.NoError(t, err)
	spelling.RewriteDurations(spec.Metadata)
	owner := sidecar.ComponentOwners()[spec.Category()]
	require.NotNil(t, owner, "add the building block to dryopen.Owners")
	before := s.accepted.Load()
	if err = owner.Open(ctx, spec); err == nil {
		_ = owner.Close(t.Context(), spec.Name)
		return ""
	}
	outsidePod := strings.Contains(err.Error(), "only in a pod")
	connected := quick && (errors.Is(ctx.Err(), context.Canceled) || s.connections(t) > before)
	if outsidePod || connected {
		return ""
	}
	return err.Error()
}
