package all

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// beyondLibrary are the settings of Dapr that our version of its component library does not show: those that Dapr's
// sidecar reads itself, and those of Dapr 1.19. A type without a * is one of Dapr's.
var beyondLibrary = map[string]string{
	"bindings.*": "direction route",
	"lock.*":     "keyPrefix",
	"pubsub.*":   "consumerID allowedTopics protectedTopics publishingScopes subscriptionScopes",
	"state.*": "actorStateStore keyPrefix primaryEncryptionKey secondaryEncryptionKey " +
		"outboxPublishPubsub outboxPublishTopic outboxPubsub outboxInternalTopic outboxDiscardWhenMissingState",
	"middleware.http.uppercase": "",

	"*.kafka": "consumerIsolationLevel",
	"binarystore.aws.s3": "accessKey assumeRoleArn assumeRoleSessionName bucket disableSSL endpoint forcePathStyle insecureSSL prefix region " +
		"secretKey sessionToken trustAnchorArn trustProfileArn",
	"binarystore.azure.blobstorage": "accountKey accountName connectionString containerName disableEntityManagement endpoint prefix publicAccessLevel retryCount",
	"binarystore.gcp.bucket": "authProviderX509CertURL authURI bucket clientEmail clientID clientX509CertURL endpoint prefix privateKey privateKeyID " +
		"projectID tokenURI type",
	"binarystore.in-memory":        "maxSize maxTotalSize prefix",
	"search.in-memory":             "indexingDelay",
	"search.meilisearch":           "apiKey host timeout",
	"vector.in-memory":             "indexingDelay",
	"vector.meilisearch":           "apiKey host timeout",
	"conversation.openai":          "useResponsesAPI",
	"pubsub.amqp":                  "applicationPropertiesFromMetadata durableMessages queueAddressPrefix topicAddressPrefix",
	"pubsub.rabbitmq":              "exchangeDeclareMode queueDeclareMode",
	"secretstores.hashicorp.vault": "vaultAuthMethod vaultKubernetesMountPath vaultKubernetesRole vaultServiceAccountTokenPath",
}

func TestEverySettingIsDaprsOrAnExtension(t *testing.T) {
	code := &sources{library: libraryDir(t), packages: make(map[string]*source)}
	documented := documented(t, code.library)
	isListed := func(place catalog.Place, of, name string) bool {
		return slices.ContainsFunc(catalog.Extensions(), func(e catalog.Extension) bool { return e.Covers(place, of, name) })
	}
	for _, c := range catalog.All() {
		if isListed(catalog.InType, "", c.Type) {
			continue
		}
		name := strings.Replace(libraryName(c.Type), ".http.", ".", 1)
		about, inLibrary := documented[name+"/"+c.Version]
		if !inLibrary {
			about, inLibrary = documented[name+"/v1"]
		}
		_, isNewer := beyondLibrary[c.Type]
		assert.True(t, inLibrary || isNewer, "the type %s is neither Dapr's nor in pkg/resource/catalog/extensiontable.go", c.Type)

		var inDapr catalog.Component
		if inLibrary {
			about.addTo(&inDapr)
			inDapr.Settings = append(inDapr.Settings, slices.Concat(code.settings(t, about.Package)...)...)
		}
		for pattern, names := range beyondLibrary {
			if c.Matches(pattern) {
				inDapr.Settings = append(inDapr.Settings, strings.Fields(names)...)
			}
		}
		unlisted := slices.DeleteFunc(without(c.Settings, inDapr.Settings), func(setting string) bool { return isListed(catalog.InSetting, c.Type, setting) })
		assert.Empty(t, unlisted, "these settings of %s are neither Dapr's nor in pkg/resource/catalog/extensiontable.go", c.Type)
	}
}
