package testworld

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// encryptionSettings are those settings of a state store, in lower case, that work only with a key from a secret store.
var encryptionSettings = []string{"primaryencryptionkey", "secondaryencryptionkey", "oldencryptionkeys", "encryptactorstate"}

// keptSettings has a key for each category whose components are replaced. The value has the settings, in lower case,
// that a replacement keeps, because they say how the sidecar uses the component. All other settings describe a server.
var keptSettings = map[string][]string{
	"state": append([]string{
		"actorstatestore", "keyprefix", "ttlinseconds",
		"outboxdiscardwhenmissingstate", "outboxinternaltopic", "outboxpublishpubsub", "outboxpublishtopic", "outboxpubsub",
	}, encryptionSettings...),
	"pubsub":        {"concurrencymode", "consumerid", "allowedtopics", "protectedtopics", "publishingscopes", "subscriptionscopes"},
	"lock":          {"keyprefix"},
	"configuration": nil,
	"binarystore":   {"maxsize", "prefix"},
	"search":        nil,
	"vector":        nil,
}

// fileDrivers has the driver of each category that is replaced by a file or a directory, and the setting for its path.
var fileDrivers = map[string]struct{ driver, pathSetting string }{
	"binarystore": {"binarystore.localstorage", "rootPath"},
	"search":      {"search.sqlite", "connectionString"},
	"vector":      {"vector.sqlite", "connectionString"},
}

func isReplaceable(c *resource.Component) bool {
	_, ok := keptSettings[category(c)]
	return ok
}

// replace turns the replaced components into empty local ones, whose drivers follow the virtual time. Those with the
// same name share their data. newRedis returns the port of a new embedded Redis. Files are created in directory.
func (r *resources) replace(directory string, newRedis func() (port int, err error)) error {
	var pubsubs []*resource.Component
	for _, c := range r.replaced {
		if category(c) == "pubsub" {
			pubsubs = append(pubsubs, c)
		}
	}
	pubsubNames := distinct(pubsubs, (*resource.Component).Name)
	names := distinct(r.replaced, (*resource.Component).Name)

	r.redisPorts = map[string]map[string]int{"state": {}, "lock": {}, "configuration": {}}
	for _, c := range r.replaced {
		if category(c) == "pubsub" {
			setDriver(c, "pubsub.jetstream", brokerSettings(c.Name(), pubsubNames)...)
			continue
		}
		if d, ok := fileDrivers[category(c)]; ok {
			// The name cannot name the file, because two names may differ only in case.
			path := filepath.Join(directory, fmt.Sprint(category(c), slices.Index(names, c.Name())))
			setDriver(c, d.driver, setting(d.pathSetting, path), setting(testapi.DisposableSetting, "true"))
			continue
		}
		ports := r.redisPorts[category(c)]
		if ports[c.Name()] == 0 {
			port, err := newRedis()
			if err != nil {
				return fmt.Errorf("replace the component %s: %w", c.Name(), err)
			}
			ports[c.Name()] = port
		}
		setDriver(c, category(c)+".redis", setting("redisHost", loopback(ports[c.Name()])))
	}
	return nil
}

// setDriver gives a component another driver, and replaces the settings that describe its server.
func setDriver(c *resource.Component, driver string, server ...resource.NameValuePair) {
	keptNames := keptSettings[category(c)]
	settings := slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
		return !slices.Contains(keptNames, strings.ToLower(p.Name))
	})
	settings = append(settings, server...)
	c.Spec = resource.ComponentSpec{Type: driver, Version: "v1", InitTimeout: c.Spec.InitTimeout, Metadata: settings}
}

// brokerSettings returns the settings that connect a pub/sub component to the broker of the environment. All components
// share one stream, so each gets a prefix for its topics if there are several.
func brokerSettings(name string, allNames []string) []resource.NameValuePair {
	settings := []resource.NameValuePair{
		{Name: "natsURL", EnvRef: localbroker.URLVariable},
		{Name: "seedKey", EnvRef: localbroker.KeyVariable},
		setting("jwt", "none"),
		setting("streamName", "topics"),
	}
	if len(allNames) > 1 {
		prefix := fmt.Sprintf("pubsub%d.", slices.Index(allNames, name))
		settings = append(settings, setting(testapi.TopicPrefixSetting, prefix))
	}
	return settings
}

func setting(name, value string) resource.NameValuePair {
	return resource.NameValuePair{Name: name, Value: new(resource.Value(value))}
}
