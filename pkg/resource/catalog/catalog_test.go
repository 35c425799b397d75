package catalog_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

func withMetadata(typ, version string, names ...string) *resource.Component {
	c := &resource.Component{Spec: resource.ComponentSpec{Type: typ, Version: version}}
	for _, name := range names {
		c.Spec.Metadata = append(c.Spec.Metadata, resource.NameValuePair{Name: name})
	}
	return c
}

// The names are from the documentation of each driver.
func TestKnownMetadata(t *testing.T) {
	own := []string{"actorStateStore", "keyPrefix", "primaryEncryptionKey", "secondaryEncryptionKey", "outboxPublishPubsub"}
	for _, c := range []*resource.Component{
		withMetadata("state.in-memory", "v1", own...),
		withMetadata("state.redis", "", slices.Concat(own, []string{
			"redisHost", "REDISPASSWORD", "redisUsername", "enableTLS", "failover", "sentinelMasterName", "maxRetries", "maxRetryBackoff",
			"ttlInSeconds", "queryIndexes", "useEntraID", "azureClientId", "clientId", "clientKey",
		})...),
		withMetadata("state.sqlite", "v1", "connectionString", "url", "timeout", "timeoutInSeconds", "busyTimeout", "disableWAL", "tableName", "cleanupInterval"),
		withMetadata("state.mysql", "v1", "connectionString", "pemPath", "schemaName", "tableName", "timeoutInSeconds", "cleanupInterval"),
		withMetadata("state.postgresql", "v1", "connectionString", "host", "hostaddr", "maxConns", "useAzureAD", "azureTenantId", "useAWSIAM", "awsRegion", "awsAccessKey"),
		withMetadata("state.postgresql", "v2", "connectionString", "tablePrefix", "cleanupIntervalInSeconds", "queryExecMode"),
		withMetadata("pubsub.rabbitmq", "v1", "concurrencyMode"),
		withMetadata("bindings.gcp.bucket", "v1", "project_id"),
		withMetadata("secretstores.local.file", "v1", "secretsFile", "nestedSeparator", "multiValued"),
	} {
		for _, mistake := range catalog.CheckSettings(c) {
			t.Error(c.Spec.Version, mistake.Message)
		}
	}
}

func TestMisspelledMetadata(t *testing.T) {
	for _, tt := range []struct{ typ, name, message string }{
		{"state.redis", "redisHots", "state.redis does not use redisHots; did you mean redisHost?"},
		{"state.redis", "colour", "state.redis does not use colour"},
		{"state.mysql", "conectionString", "state.mysql does not use conectionString; did you mean connectionString?"},
		{"state.postgresql", "keyprefx", "state.postgresql does not use keyprefx; did you mean keyPrefix?"},
		{"secretstores.local.file", "secretFile", "secretstores.local.file does not use secretFile; did you mean secretsFile?"},
	} {
		c := withMetadata(tt.typ, "v1", tt.name)
		mistakes := catalog.CheckSettings(c)
		require.Len(t, mistakes, 1, tt.name)
		require.Equal(t, tt.message, mistakes[0].Message)
		require.Equal(t, tt.name == "colour", mistakes[0].Meant == "", tt.name)
	}
}

func TestWhichTyposAreHarmless(t *testing.T) {
	for _, tt := range []struct {
		typ, name string
		harmless  bool
	}{
		{"secretstores.local.file", "nestedSeperator", true},
		{"state.redis", "redisPasword", true},
		{"state.redis", "redisHots", false},
		{"state.redis", "enableTSL", false},
		{"state.redis", "primaryEncryptionKy", false},
		{"state.mysql", "pemPth", false},
		{"pubsub.redis", "alowedTopics", false},
	} {
		mistakes := catalog.CheckSettings(withMetadata(tt.typ, "v1", tt.name))
		require.Len(t, mistakes, 1, tt.name)
		require.Equal(t, tt.harmless, mistakes[0].Harmless, tt.name)
	}
}

func TestCheckRequired(t *testing.T) {
	mistakes := catalog.CheckRequired(withMetadata("state.azure.cosmosdb", "", "URL", "collection"))
	require.Len(t, mistakes, 1)
	require.Equal(t, "state.azure.cosmosdb needs database", mistakes[0].Message)
	require.Empty(t, catalog.CheckRequired(withMetadata("state.other", "v1")))
}

func TestFind(t *testing.T) {
	require.Equal(t, "v1", catalog.Find("state.PostgreSQL", "").Version)
	require.Equal(t, "v2", catalog.Find("state.postgresql", "V2").Version)
	require.Nil(t, catalog.Find("state.postgresql", "v3"))
	require.Nil(t, catalog.Find("state.", ""))
}

func TestUnknown(t *testing.T) {
	for _, tt := range []struct{ typ, version, want string }{
		{"state.mysq", "v1", "no driver for type state.mysq; did you mean state.mysql?"},
		{"state.Postgresql", "v3", "type state.Postgresql has no version v3; use v1 or v2"},
		{"secretstores.safe", "", "no driver for type secretstores.safe; known types: secretstores.aws.parameterstore, "},
		{"state.outside", "v7", "type state.outside has no version v7; use v9"},
	} {
		require.ErrorContains(t, catalog.Unknown(tt.typ, tt.version, "state.outside/v9"), tt.want)
	}
}

func TestACategoryWithoutTypes(t *testing.T) {
	for typ, want := range map[string]string{
		"workflow.dapr": "remove this component", "nameresolution.consul": "spec.nameResolution", "http.ratelimit": `unknown category "http"; known are binarystore, `,
	} {
		require.ErrorContains(t, catalog.Unknown(typ, ""), want)
	}
}

func TestAliases(t *testing.T) {
	for alias, typ := range map[string]string{
		"State.SQLite3": "state.sqlite", "pubsub.mqtt": "pubsub.mqtt3", "bindings.mqtt": "bindings.mqtt3", "pubsub.snssqs": "pubsub.aws.snssqs",
		"pubsub.azure.servicebus": "pubsub.azure.servicebus.topics", "pubsub.azure.servicebusqueues": "pubsub.azure.servicebus.queues",
	} {
		require.Equal(t, typ, catalog.Find(alias, "").Type)
	}
	require.EqualError(t, catalog.Unknown("state.sqlite3", "v2"), "type state.sqlite3 has no version v2; use v1")
}

func TestTypeThatOnlyDaprHas(t *testing.T) {
	mistake := catalog.CheckType(withMetadata("state.oracledatabase", "v1"))
	require.True(t, mistake.Harmless)
	require.Contains(t, mistake.Message, "Dapr has this type")
}

func TestNamesThatOnlyTheCodeHas(t *testing.T) {
	for _, c := range []*resource.Component{
		withMetadata("bindings.azure.storagequeues", "v1", "storageAccount", "storageAccessKey", "queue"),
		withMetadata("bindings.azure.blobstorage", "v1", "storageAccount", "storageAccessKey", "container"),
		withMetadata("pubsub.kafka", "v1", "brokers", "backOffMaxRetries", "backOffDuration"),
		withMetadata("pubsub.pulsar", "v1", "host", "orders.avroschema", "orders.protoschema"),
		withMetadata("state.sqlite", "v1", "url"),
	} {
		require.Empty(t, catalog.CheckSettings(c), c.Spec.Type)
		require.Empty(t, catalog.CheckRequired(c), c.Spec.Type)
	}
}

func TestOnlyANearMissOfAnUnsetSettingIsAnError(t *testing.T) {
	for _, tt := range []struct {
		c        *resource.Component
		harmless bool
	}{
		{withMetadata("state.redis", "v1", "redisHosts"), false},
		{withMetadata("state.redis", "v1", "redisHost", "redisHosts"), true},
		{withMetadata("state.redis", "v1", "redisPass"), true},
		{withMetadata("pubsub.redis", "v1", "publishScopes"), false},
	} {
		mistakes := catalog.CheckSettings(tt.c)
		require.Len(t, mistakes, 1)
		require.Equal(t, tt.harmless, mistakes[0].Harmless, mistakes[0].Message)
	}
}

func TestSettingsWithoutEffect(t *testing.T) {
	for _, tt := range []struct{ typ, item, warning string }{
		{"state.redis", "{name: idleCheckFrequency, value: 1m}", "idleCheckFrequency has no effect: a connection is checked each time it is taken from the pool"},
		{"state.redis", "{name: IDLECHECKFREQUENCY, envRef: CHECK}", "IDLECHECKFREQUENCY has no effect: a connection is checked each time it is taken from the pool"},
		{"state.redis", "{name: idleCheckFrequency, value: ''}", ""},
		{"state.sqlite", "{name: outboxDiscardWhenMissingState, value: 'false'}", "outboxDiscardWhenMissingState has no effect: the events of a failed transaction are always dropped"},
		{"state.sqlite", "{name: outboxDiscardWhenMissingState, value: 'True'}", ""},
		{"pubsub.redis", "{name: processingTimeout, value: 1m}", ""},
		{"bindings.http", "{name: caCert, value: text}", "bindings.http does not use caCert"},
		{"bindings.kafka", "{name: caCert, value: text}", ""},
	} {
		c := withMetadata(tt.typ, "v1")
		require.NoError(t, yaml.Unmarshal([]byte("["+tt.item+"]"), &c.Spec.Metadata))
		var warnings []string
		for _, mistake := range catalog.CheckSettings(c) {
			require.True(t, mistake.Harmless, tt.item)
			warnings = append(warnings, mistake.Message)
		}
		require.Equal(t, tt.warning, strings.Join(warnings, "\n"), tt.item)
	}
}

func TestSettingsThatProtectData(t *testing.T) {
	const refused = "pubsub.kafka does not implement producerTransactionsEnabled: a part of a bulk publish can succeed"
	for _, tt := range []struct {
		item, message string
		harmless      bool
	}{
		{"{name: producerTransactionsEnabled, value: 'true'}", refused, false},
		{"{name: PRODUCERTRANSACTIONSENABLED, value: 'yes'}", refused, false},
		{"{name: producerTransactionsEnabled, envRef: ATOMIC}", refused, true},
		{"{name: producerTransactionsEnabled, value: 'False'}", "", false},
		{"{name: transactionTimeout, value: 1m}", "transactionTimeout has no effect", true},
	} {
		c := withMetadata("pubsub.kafka", "v1")
		require.NoError(t, yaml.Unmarshal([]byte("["+tt.item+"]"), &c.Spec.Metadata))
		mistakes := catalog.CheckSettings(c)
		if tt.message == "" {
			require.Empty(t, mistakes)
			continue
		}
		require.Len(t, mistakes, 1, tt.item)
		require.Contains(t, mistakes[0].Message, tt.message)
		require.Equal(t, tt.harmless, mistakes[0].Harmless, tt.item)
	}

	transactions := map[string]string{"consumerTransactionsEnabled": "true"}
	require.ErrorContains(t, catalog.CheckProtections("Bindings.Kafka", transactions), "replace it with consumerIsolationLevel read_committed")
	require.NoError(t, catalog.CheckProtections("pubsub.redis", transactions))
	require.NoError(t, catalog.CheckSubscription("pubsub.kafka", transactions))
	require.NoError(t, catalog.CheckProtections("pubsub.kafka", map[string]string{"consumerTransactionsEnabled": "false", "transactionTimeout": "1m"}))
	pattern := map[string]string{"topicsPattern": "orders-.*"}
	require.ErrorContains(t, catalog.CheckProtections("pubsub.pulsar", pattern), "subscribe to each topic by its name")
	require.ErrorContains(t, catalog.CheckSubscription("pubsub.pulsar", pattern), "pubsub.pulsar does not implement topicsPattern")
}

func TestOtherSpellingsAreNoSettings(t *testing.T) {
	for _, tt := range []struct {
		typ, item, meant string
		harmless         bool
	}{
		{"state.redis", "{name: primary_encryption_key, secretKeyRef: {name: k}}", "primaryEncryptionKey", false},
		{"state.redis", "{name: ENABLE_TLS, value: 'true'}", "enableTLS", false},
		{"state.postgresql", "{name: ssl_root_cert, value: ca.pem}", "sslRootCert", false},
		// A store that has run with one of these must still open.
		{"state.redis", "{name: enable_tls, value: 'false'}", "enableTLS", true},
		{"state.redis", "{name: primary_encryption_key, value: ''}", "primaryEncryptionKey", true},
		{"state.redis", "{name: key_prefix, value: none}", "keyPrefix", true},
		{"state.redis", "{name: redis_host, value: 'localhost:6379'}", "redisHost", true},
		{"state.gcp.firestore", "{name: entityKind, value: k}", "entity_kind", true},
		{"bindings.kafka", "{name: PublishTopic, value: t}", "publishTopic", true},
	} {
		c := withMetadata(tt.typ, "v1")
		require.NoError(t, yaml.Unmarshal([]byte("["+tt.item+"]"), &c.Spec.Metadata))
		mistakes := catalog.CheckSettings(c)
		require.Len(t, mistakes, 1, tt.item)
		require.Equal(t, tt.meant, mistakes[0].Meant, tt.item)
		require.Contains(t, mistakes[0].Message, "did you mean "+tt.meant+"?")
		require.Equal(t, tt.harmless, mistakes[0].Harmless, tt.item)
	}
	require.Contains(t, catalog.CheckSettings(withMetadata("state.redis", "v1", "primary_encryption_key"))[0].Message, `run "dapr state reencrypt"`)
}
