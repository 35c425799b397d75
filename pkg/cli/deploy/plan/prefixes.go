package plan

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// keepPrefixes gives each store the tables or keys that it has had on the same server, whatever the chart would generate
// today. The user's values and the component's own settings win.
func (p *planner) keepPrefixes() {
	postgres, redis := &p.Values.Postgres, &p.Values.Redis
	postgres.TablePrefixes = p.keep("postgres.tablePrefixes", postgres.TablePrefixes, postgres.Components, p.formerTablePrefix)
	redis.KeyPrefixes = p.keep("redis.keyPrefixes", redis.KeyPrefixes, redis.Components, p.formerKeyPrefix)
}

// keep returns the given entries of a value, with those that former finds for the other components.
func (p *planner) keep(value string, given projectchart.Texts, components []projectchart.Object, former func(*resource.Component) (string, bool)) projectchart.Texts {
	all := projectchart.Texts{}
	maps.Copy(all, given)
	// The user's own server outlives the cluster, which has the record.
	mayBeForgotten := p.Cluster != nil && p.Values.Postgres.Own()+p.Values.Redis.Own() != ""
	for _, object := range components {
		var c resource.Component
		if projectchart.Convert(object, &c) != nil { // DataOf reports it.
			continue
		}
		prefix, isNeeded := former(&c)
		if _, isGiven := given[c.Name()]; isGiven || !isNeeded {
			continue
		}
		all[c.Name()] = prefix
		if mayBeForgotten {
			p.warn("Only this cluster remembers where %s has its data. So that a new one finds it, add to your values: --set %s.%[1]s=%[3]s", c.Name(), value, prefix)
		}
	}
	return all
}

// isChart reports whether the plan is that of an exported chart, which Helm may install into any namespace.
func (p *planner) isChart() bool { return p.Cluster == nil && p.Project.Target() == mapping.Cluster }

// isUnrecorded reports whether the stores may have the names of a release that kept no Data.
func (p *planner) isUnrecorded() bool { return p.isDraft || p.Cluster != nil && p.Cluster.IsUnrecorded }

// These match the parts of a table's name that the chart looks for, and that it adds on the user's own server.
var (
	schema        = regexp.MustCompile(`^(.*\.)?"?`)
	namespaceHash = regexp.MustCompile(`\bn[0-9a-f]{8}_`)
)

// formerTablePrefix returns the entry of postgres.tablePrefixes that a store needs to keep its tables. A name that the
// chart generates gets none, because an exported chart with it would give all namespaces the same tables.
func (p *planner) formerTablePrefix(c *resource.Component) (prefix string, isNeeded bool) {
	own := c.Literal("tablePrefix")
	isOwnServer := p.Values.Postgres.Own() != ""
	if p.isUnrecorded() { // That release added nothing to a name.
		return own, isOwnServer
	}
	old, exists := p.Last.store(c.Name())
	if old.HasPlainNames {
		return own, true
	}
	if !exists || !old.InPostgres || p.Last.OwnPostgres != p.Values.Postgres.Own() {
		return "", false
	}
	if table := old.Place["tableName"]; table != "" { // The entry goes between the schema and the name.
		own = cmp.Or(c.Literal("tableName"), "state")
		inSchema := schema.FindString(own)
		prefix, fits := strings.CutSuffix(strings.TrimPrefix(table, inSchema), strings.TrimPrefix(own, inSchema))
		return prefix, fits && isOwnServer && prefix == ""
	}
	prefix = old.Place["tablePrefix"]
	if prefix == own {
		return prefix, isOwnServer
	}
	if p.isChart() { // An entry is the same in all namespaces, but this prefix may not have been.
		return "", false
	}
	isGenerated := own == "dapr_"+strings.NewReplacer("-", "_", ".", "__").Replace(c.Name())+"_"
	return prefix, isGenerated && namespaceHash.ReplaceAllString(prefix, "") != own
}

// formerKeyPrefix returns the entry of redis.keyPrefixes that a component on the user's own server needs to keep its keys.
func (p *planner) formerKeyPrefix(c *resource.Component) (prefix string, isNeeded bool) {
	host := p.Values.Redis.Own()
	old, exists := p.Last.store(c.Name())
	isRecordedThere := exists && old.Place["redisHost"] == host
	hasSameHost := p.isUnrecorded() || isRecordedThere
	isOnOwnServer := host != "" && hasSameHost
	if !isOnOwnServer && !old.HasPlainNames {
		return "", false
	}
	switch c.Spec.Type {
	case "pubsub.redis":
		namesNamespace := slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return strings.Contains(c.Literal(p.Name), "{namespace}") })
		return "none", c.Literal("consumerID") != "" && !namesNamespace
	case "state.redis", "lock.redis":
		prefix = cmp.Or(c.Literal("keyPrefix"), old.Place["keyPrefix"], "appid")
		return prefix, prefix != "namespace" || old.Actors
	}
	return "", false
}

// checkSharedTables refuses a new store whose generated name leads to the tables of another one. For example, ledger has
// kept the tables of statestore, and a new store takes that name.
func (p *planner) checkSharedTables() {
	for _, s := range p.Data.Stores {
		_, isChosen := p.Values.Postgres.TablePrefixes[s.Name]
		for _, other := range p.Data.Stores {
			_, isKept := p.Values.Postgres.TablePrefixes[other.Name]
			_, isGiven := p.Overrides.Given.Postgres.TablePrefixes[other.Name]
			if s.InPostgres && !isChosen && isKept && !isGiven && s.Place["tablePrefix"] != "" && maps.Equal(s.Place, other.Place) {
				p.refuse("the new store %s would share the tables of %s: give it others with --set postgres.tablePrefixes.%[1]s=PREFIX", s.Name, other.Name)
			}
		}
	}
}
