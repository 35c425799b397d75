package mapping

import (
	"path"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/resource/podstorage"
)

// These types read what a sidecar has on this machine.
const (
	fileSecrets = "secretstores.local.file"
	envSecrets  = "secretstores.local.env"
)

// CategoryOf returns the first part of a component's type, such as "state".
func CategoryOf(c *resource.Component) string {
	category, _, _ := strings.Cut(catalog.Canonical(c.Spec.Type), ".")
	return category
}

// mapComponent changes a component for the target. It returns false for one that is left out.
func (r *resources) mapComponent(u *used, c *resource.Component) bool {
	typ := catalog.Canonical(c.Spec.Type)
	risk, isRisky := podstorage.Check(c, nil, nil)
	isLocalIndex := typ == "search.sqlite" || typ == "vector.sqlite"
	switch {
	case typ == "state.sqlite" && isRisky:
		u.place = r.replaceSQLite(c, u.dir)
	case typ == "pubsub.jetstream" && c.Setting("natsURL").EnvRef == localbroker.URLVariable:
		u.place = r.replaceBroker(c, u.isDefault)
	case strings.HasSuffix(typ, ".redis"):
		u.place = r.moveRedis(c)
	case strings.HasSuffix(typ, ".postgresql"), strings.HasSuffix(typ, ".postgres"):
		u.place = r.movePostgres(c)
	case isRisky && u.isDefault:
		return false
	case isRisky && isLocalIndex:
		u.place = r.replaceIndex(c, u.dir)
	case isRisky && typ == "binarystore.localstorage":
		r.refuseLocalFiles(c)
	case isRisky:
		r.refuse("%s: the Component %s %s, or --set components.%s.podLocalData=true", c.Source, c.Name(), risk, escapeKey(c.Name()))
	case typ == fileSecrets:
		r.mountSecrets(c, u.dir)
	}
	if typ != fileSecrets {
		r.checkPaths(c)
	}
	r.checkGivenSettings(c)
	return true
}

// retype changes the type of a component, and keeps the settings that the new one has too, such as actorStateStore. It names
// the others, unless they are among those that only configure the local server.
func (r *resources) retype(c *resource.Component, typ, version string, local ...string) {
	remove(c, local...)
	former := catalog.Find(c.Spec.Type, c.Spec.Version)
	c.Spec.Type = typ
	c.Spec.Version = version
	c.Spec.Metadata = slices.DeleteFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
		isLost := !reads(c, p.Name)
		if isLost && former != nil && former.Reads(p.Name) {
			r.warn("%s: the Component %s becomes a %s, which has no setting %s", c.Source, c.Name(), typ, p.Name)
		}
		return isLost
	})
}

// checkPaths refuses a component that needs a file of the project. An absolute path may be that of a volume.
func (r *resources) checkPaths(c *resource.Component) {
	for _, p := range c.Spec.Metadata {
		for _, file := range pathsetting.In(c.Spec.Type, p.Name, c.Literal(p.Name)) {
			if !path.IsAbs(file.Name) && !file.MayBeSecret {
				r.refuse("%s: %s of the Component %s names a file of this machine: mount a volume with the annotation dapr.io/volume-mounts, and give its absolute path with %s=PATH",
					c.Source, p.Name, c.Name(), valueOf(c.Name(), p.Name))
			}
		}
	}
}
