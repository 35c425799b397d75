package mapping

import (
	"path"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/catalog"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/localbroker"
	"github.com/hyperdapr/dapr/pkg/internal/settings/defaults"
	"github.com/hyperdapr/dapr/pkg/internal/settings/pathsetting"
	"github.com/hyperdapr/dapr/pkg/internal/settings/podstorage"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// mapComponent changes a component for a cluster. It returns the list of the values that gets it, or nil if none does.
func (r *resources) mapComponent(c *resource.Component, dir string) *[]projectchart.Object {
	typ := catalog.Canonical(c.Spec.Type)
	risk, isRisky := podstorage.Check(c, nil, nil)
	switch {
	case typ == "state.sqlite" && isRisky:
		r.toPostgres(c)
		return &r.Values.Postgres.Components
	case typ == "pubsub.jetstream" && setting(c, "natsURL").EnvRef == localbroker.URLVariable:
		if mode := literal(c, "concurrency"); mode != "" { // for Redis, this name means a number
			remove(c, "concurrency")
			setDefault(c, "concurrencyMode", mode)
		}
		retype(c, "pubsub.redis", "v1")
		c.Spec.IgnoreErrors = false
		return &r.Values.Redis.Components
	case strings.HasSuffix(typ, ".redis") && loopback.MatchString(literal(c, "redisHost")):
		remove(c, "redisHost", "redisUsername", "redisPassword", "enableTLS")
		return &r.Values.Redis.Components
	case isRisky && defaults.IsFile(c.Source.File):
		r.leftOut = append(r.leftOut, c.Name())
		return nil
	case isRisky:
		r.refuse("%s: the Component %s %s", c.Source, c.Name(), risk)
	case typ == "secretstores.local.env":
		r.refuse("%s: the Component %s reads variables, but sidecars in a cluster do not get those of the app: use the type secretstores.local.file", c.Source, c.Name())
	case typ == "secretstores.local.file":
		r.mountSecrets(c, dir)
	default:
		r.checkPaths(c)
	}
	return &r.Values.Resources
}

// maxStoreName keeps the names of a store's tables and indexes within the 63 bytes that PostgreSQL allows.
const maxStoreName = 24

// toPostgres gives each store its own tables, as each has its own file on this machine.
func (r *resources) toPostgres(c *resource.Component) {
	if len(c.Name()) > maxStoreName {
		r.refuse("%s: the name %s is too long for a table of PostgreSQL: use at most %d characters", c.Source, c.Name(), maxStoreName)
	}
	remove(c, "connectionString", "url", "tableName", "metadataTableName")
	retype(c, "state.postgresql", "v2")
	setDefault(c, "tablePrefix", "dapr_"+strings.NewReplacer("-", "_", ".", "__").Replace(c.Name())+"_")
}

// retype changes the type of a component, and keeps the settings that the new one has too, such as actorStateStore.
func retype(c *resource.Component, typ, version string) {
	target := catalog.Find(typ, version)
	c.Spec.Type = typ
	c.Spec.Version = version
	c.Spec.Metadata = slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return !target.Reads(p.Name) })
}

// mountSecrets lets a secret store read its file from the Secret that each sidecar mounts.
func (r *resources) mountSecrets(c *resource.Component, dir string) {
	file := pathsetting.Base{Home: r.home, Dir: dir}.SecretsFile(literal(c, "secretsFile"))
	key := c.Name() + ".json"
	r.SecretFiles[key] = SecretFile{Path: file, Optional: kitstrings.IsTruthy(literal(c, "optional"))}
	remove(c, "secretsFile")
	setDefault(c, "secretsFile", path.Join(projectchart.SecretsDir, key))
}

// checkPaths refuses a component that needs a file of the project. An absolute path may be that of a volume.
func (r *resources) checkPaths(c *resource.Component) {
	for _, p := range c.Spec.Metadata {
		for _, file := range pathsetting.In(c.Spec.Type, p.Name, literal(c, p.Name)) {
			if !path.IsAbs(file.Name) && !file.MayBeSecret {
				r.refuse("%s: %s of the Component %s names a file of this machine: give an absolute path, and mount a volume there with the annotation dapr.io/volume-mounts",
					c.Source, p.Name, c.Name())
			}
		}
	}
}

// setting returns the zero value if the component lacks the setting.
func setting(c *resource.Component, name string) (found resource.NameValuePair) {
	for _, p := range c.Spec.Metadata {
		if strings.EqualFold(p.Name, name) {
			found = p
		}
	}
	return found
}

// literal returns the value of a setting, or "" if it is missing or comes from elsewhere.
func literal(c *resource.Component, name string) string {
	if value := setting(c, name).Value; value != nil {
		return string(*value)
	}
	return ""
}

func setDefault(c *resource.Component, name, value string) {
	if setting(c, name).Name == "" {
		c.Spec.Metadata = append(c.Spec.Metadata, resource.NameValuePair{Name: name, Value: new(resource.Value(value))})
	}
}

func remove(c *resource.Component, names ...string) {
	c.Spec.Metadata = slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, p.Name) })
	})
}
