package mapping

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

const standardRedis = "the Redis on port 6379"

// redisConnection has the settings that describe the local server, and not the component.
var redisConnection = []string{
	"redisHost", "redisPort", "redisUsername", "redisPassword", "enableTLS", "insecureSkipTLSVerify", "clientCert", "clientKey",
	"redisType", "failover", "sentinelMasterName", "sentinelUsername", "sentinelPassword",
}

// replaceBroker moves a component of the local broker to the project's Redis.
func (r *resources) replaceBroker(c *resource.Component, isDefault bool) place {
	origin := "the local broker"
	isNamespaced := func(p resource.NameValuePair) bool { return strings.Contains(c.Literal(p.Name), "{namespace}") }
	if slices.ContainsFunc(c.Spec.Metadata, isNamespaced) {
		origin = "the project's topics in the local broker"
	}
	if isDefault { // It stands for the Redis of Dapr's "dapr init", which many projects also name themselves.
		origin = ""
	}
	if mode := c.Literal("concurrency"); mode != "" { // for Redis, this name means a number
		remove(c, "concurrency")
		setDefault(c, "concurrencyMode", mode)
	}
	r.retype(c, "pubsub.redis", "v1", "natsURL", "seedKey", "jwt", "name", "streamName")
	c.Spec.IgnoreErrors = false
	return place{server: onRedis, origin: origin}
}

// moveRedis moves a component from a Redis on this machine to the project's. It leaves others unchanged.
func (r *resources) moveRedis(c *resource.Component) place {
	host := c.Literal("redisHost")
	if strings.HasPrefix(host, ":") {
		host = "localhost" + host
	}
	hosts := addressesIn(host)
	if r.isGiven(&c.Header, "redisHost") || !slices.ContainsFunc(hosts, address.isLocal) {
		return place{}
	}
	port := cmp.Or(c.Literal("redisPort"), "6379")
	if hosts[0].port != 0 {
		port = strconv.Itoa(hosts[0].port)
	}
	remove(c, redisConnection...)
	if r.options.Given.Redis.Own() == "" && r.options.Given.Redis.Image == "" && c.Literal("queryIndexes") != "" {
		r.refuse("%s: queryIndexes of the Component %s needs Redis with JSON and search, which the project's Redis lacks: "+
			"name an image that has them with --set redis.image=IMAGE, or your own server with --set redis.host=HOST:PORT", c.Source, c.Name())
	}
	if CategoryOf(c) == "configuration" {
		r.warn("%s: the Component %s reads the project's Redis, which has none of the items of this machine", c.Source, c.Name())
	}
	return place{server: onRedis, origin: "the Redis on port " + port}
}

func redisDB(c *resource.Component) int {
	number, _ := strconv.Atoi(c.Literal("redisDB")) // the default is 0
	return number
}

// shareKeys reports whether two components can overwrite or read each other's data on one Redis.
func shareKeys(a, b *resource.Component) bool {
	// Topics and locks have names that the keys of the other categories lack.
	hasOwnKeys := func(c *resource.Component) bool { return CategoryOf(c) == "pubsub" || CategoryOf(c) == "lock" }
	mayMeet := CategoryOf(a) == CategoryOf(b) || !hasOwnKeys(a) && !hasOwnKeys(b)
	return mayMeet && redisDB(a) == redisDB(b)
}

// otherRedisDB returns the values that give components a database of their own.
func otherRedisDB(components []*resource.Component, number int) (values []string) {
	for _, c := range components {
		values = append(values, valueOf(c.Name(), "redisDB")+"="+strconv.Itoa(number))
	}
	return values
}

// getsTopicPrefix reports whether the chart puts the namespace before the topics of a broker on the project's Redis.
func (r *resources) getsTopicPrefix(c *resource.Component) bool {
	_, isChosen := r.options.Given.Redis.KeyPrefixes[c.Name()]
	return r.options.Given.Redis.Own() != "" && !isChosen && c.Setting("consumerID").Name == ""
}
