package resource

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func documentOf(kind, rest string) []byte {
	return []byte("apiVersion: dapr.io/v1alpha1\nkind: " + kind + "\nmetadata: {name: a}\n" + rest)
}

func TestAMisspelledOptionalFieldIsAWarning(t *testing.T) {
	for _, tt := range []struct{ kind, text, meant string }{
		{KindComponent, "spec: {type: state.redis, versoin: v1}", "spec.version"},
		{KindComponent, "spec: {type: state.redis}\natuh: {secretStore: vault}", "auth"},
		{KindComponent, "spec: {type: state.redis, metadata: [{name: a, valeu: b}]}", "spec.metadata[0].value"},
		{KindComponent, "spec: {type: state.redis, metadata: [{nmae: a, value: b}]}", "spec.metadata[0].name"},
		{KindSubscription, "spec: {pubsubname: p, topic: t, route: /, deadLeterTopic: d}", "spec.deadLetterTopic"},
		{KindResiliency, "spec: {policies: {retries: {a: {policy: constant, maxRetrys: 1}}}}", "spec.policies.retries.a.maxRetries"},
		{KindConfiguration, "spec: {tracing: {samplngRate: '1'}}", "spec.tracing.samplingRate"},
		{KindConfiguration, "spec: {mtsl: {enabled: false}}", "spec.mtls"},
		{KindHTTPEndpoint, "spec: {baseUrl: 'http://a', header: []}", "spec.headers"},
		{KindMCPServer, "spec: {endpoint: {sse: {url: 'http://a', timout: 1s}}}", "spec.endpoint.sse.timeout"},
	} {
		found, err := Parse("f.yaml", documentOf(tt.kind, tt.text))
		require.NoError(t, err, tt.text)
		warnings := found[0].Head().Warnings
		require.Len(t, warnings, 1, tt.text)
		require.Equal(t, tt.meant, warnings[0].Meant)
		require.Contains(t, warnings[0].Message, "did you mean")
	}
}

func TestAMisspelledFieldThatIsRequiredOrProtectsIsAnError(t *testing.T) {
	for _, tt := range []struct{ kind, text, meant string }{
		{KindComponent, "spec: {tpye: state.redis}", "spec.type"},
		{KindComponent, "spce: {type: state.redis}", "spec"},
		{KindComponent, "spec: {type: state.redis}\nscope: [a]", "scopes"},
		{KindComponent, "spec: {type: state.redis, metadata: [{nmae: enableTLS, value: true}]}", "spec.metadata[0].name"},
		{KindComponent, "spec: {type: state.redis, metadata: [{name: primaryEncryptionKey, secretKeyRef: {name: a, kye: b}}]}", "spec.metadata[0].secretKeyRef.key"},
		{KindSubscription, "spec: {pubsubname: p, topik: t}", "spec.topic"},
		{KindConfiguration, "spec: {accessContrl: {defaultAction: deny}}", "spec.accessControl"},
		{KindConfiguration, "spce: {secrets: {scopes: []}}", "spec"},
		{KindConfiguration, "spec: {mtls: {enabeld: true}}", "spec.mtls.enabled"},
		{KindConfiguration, "spec: {appHttpPipline: {handlers: [{name: a, type: middleware.http.bearer}]}}", "spec.appHttpPipeline"},
		{KindHTTPEndpoint, "spec: {baseUrl: 'https://a', clientTSL: {rootCA: {value: a}}}", "spec.clientTLS"},
		{KindMCPServer, "spec: {endpoint: {sse: {ulr: 'http://a'}}}", "spec.endpoint.sse.url"},
		{KindMCPServer, "spec: {endpoint: {sse: {url: 'http://a'}}, midleware: {beforeCallTool: []}}", "spec.middleware"},
	} {
		found, err := Parse("f.yaml", documentOf(tt.kind, tt.text))
		require.Empty(t, found, tt.text)
		var mistake *Error
		require.ErrorAs(t, err, &mistake)
		require.EqualError(t, err, mistake.Error(), "the typo is the only error")
		require.Equal(t, tt.meant, mistake.Meant)
	}
}

func TestATypoDoesNotHideAMissingField(t *testing.T) {
	_, err := Parse("f.yaml", documentOf(KindComponent, "spec: {versoin: v1}"))
	require.ErrorContains(t, err, "spec.type: missing")
}

func TestTyposInOtherDocuments(t *testing.T) {
	var file struct {
		Apps []struct {
			LogLevel string `json:"logLevel"`
			Socket   string `json:"unixDomainSocket"`
		} `json:"apps"`
	}
	d := ReadDocument("f.yaml", []byte("apps: [{logLevl: debug}]"), &file)
	require.NoError(t, d.Err())
	require.Equal(t, []string{"f.yaml:1: apps[0].logLevl: unknown field; did you mean logLevel?"}, texts(d.Warnings()))
	d = ReadDocument("f.yaml", []byte("apps: [{unixDomainSockt: /tmp}]"), &file)
	require.ErrorContains(t, d.Err(), "did you mean unixDomainSocket?")
}
