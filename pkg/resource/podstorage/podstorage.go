// Package podstorage decides whether a component in a pod splits its data between replicas, or loses it at a restart.
// The sidecar, "dapr lint" and "dapr doctor -k" all ask it, each with what it knows of the pod.
package podstorage

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// Annotation is "true" on a Component whose data is meant to stay in the pod, as that of a cache.
const Annotation = "dapr.io/pod-local-data"

// Volume is what a mount does with the data that is written to it.
type Volume int

// The kinds of volumes.
const (
	// Temporary data ends with the pod, as in an emptyDir.
	Temporary Volume = iota
	// ReadOnly takes no data.
	ReadOnly
	// OnNode is a directory of the node.
	OnNode
	// PerReplica is persistent, and each replica has its own, as with a StatefulSet's claim template.
	PerReplica
	// Persistent outlives the pod, and is not known to differ between replicas.
	Persistent
)

// Mount is a volume in the sidecar's container.
type Mount struct {
	Path   string
	Volume Volume
}

// Pod is what is known of the pods of an app.
type Pod struct {
	AppID string
	// Mounts leave out the container's own file system. Of two at one path, the later counts.
	Mounts []Mount
	// Dir is the sidecar's working directory. Empty means the root, as in the image.
	Dir string
	// Replicated is true if the app is known to have more than one replica.
	Replicated bool
}

// Risk describes what happens to a component's data. It never has the value of a setting, which may be a secret.
type Risk struct {
	// Cause completes a sentence whose subject is the component.
	Cause  string
	Effect string
	Fix    string
}

// String completes a sentence whose subject is the component.
func (r Risk) String() string { return fmt.Sprintf("%s, so %s; %s", r.Cause, r.Effect, r.Fix) }

// fileStore is a type that writes to the file system.
type fileStore struct {
	// settings are the names of the setting with the path.
	settings []string
	sqlite   bool
}

var fileStores = map[string]fileStore{
	"binarystore.localstorage": {settings: []string{"rootPath"}},
	"bindings.localstorage":    {settings: []string{"rootPath"}},
	"search.sqlite":            {settings: []string{"connectionString"}, sqlite: true},
	"state.sqlite":             {settings: []string{"connectionString", "url"}, sqlite: true},
	"vector.sqlite":            {settings: []string{"connectionString"}, sqlite: true},
}

// replacements has a type for each category whose data all replicas share.
var replacements = map[string]string{
	"binarystore": "binarystore.aws.s3", "bindings": "bindings.aws.s3", "pubsub": "pubsub.redis",
	"search": "search.postgresql", "state": "state.postgresql", "vector": "vector.postgresql",
}

const splitAndLost = "each replica has its own data and loses it at a restart"

// Check returns the risk to the data of a component in a pod, if there is one. resolved has the settings that come
// from secrets and variables, or is nil if they are unknown. pod is nil if nothing is known of it.
func Check(c *resource.Component, resolved map[string]string, pod *Pod) (Risk, bool) {
	if c.Metadata.Annotations[Annotation] == "true" {
		return Risk{}, false
	}
	typ := catalog.Canonical(c.Spec.Type)
	category, driver, _ := strings.Cut(typ, ".")
	var risk Risk
	if store, ok := fileStores[typ]; ok {
		risk = store.check(c, resolved, pod)
	} else if driver == "in-memory" {
		risk = inMemory()
	}
	if risk == (Risk{}) {
		return risk, false
	}
	fix := "use a type such as " + replacements[category]
	if risk.Fix != "" {
		fix += ", or " + risk.Fix
	}
	risk.Fix = fmt.Sprintf(`%s. If this is intended, give the Component the annotation %s: "true"`, fix, Annotation)
	return risk, true
}

func inMemory() Risk {
	return Risk{Cause: "keeps its data in the sidecar's memory", Effect: splitAndLost}
}

// check returns the zero value if there is no risk. Its Fix is the one that keeps the type.
func (s fileStore) check(c *resource.Component, resolved map[string]string, pod *Pod) Risk {
	setting, location, known := s.location(c, resolved)
	if setting == "" {
		return Risk{} // the component does not open
	}
	if s.sqlite {
		var options url.Values
		location, options = splitConnection(location)
		switch {
		case strings.HasPrefix(strings.ToLower(location), ":memory:"), options.Get("mode") == "memory":
			return inMemory()
		case options.Get("mode") == "ro", options.Get("immutable") == "1":
			return Risk{}
		}
	}
	mount := fmt.Sprintf("put %s on a persistent volume that dapr.io/volume-mounts-rw mounts", setting)
	if s.sqlite {
		mount += ", with one replica"
	}
	switch {
	case strings.Contains(location, "{podName}"), strings.Contains(location, "{uuid}"):
		return Risk{"has a different " + setting + " in each pod", "replicas do not see each other's data", "remove {podName} and {uuid} from it"}
	case pod == nil:
		return Risk{"keeps its data in the pod, unless " + setting + " is on a persistent volume", splitAndLost, mount}
	case !known && slices.ContainsFunc(pod.Mounts, func(m Mount) bool { return m.Volume == Persistent || m.Volume == PerReplica }):
		return Risk{} // it may be on that volume, which the sidecar finds out
	}
	volume, mounted := pod.volumeOf(location)
	switch {
	case !known || !mounted:
		return Risk{"keeps its data outside the sidecar's persistent volumes", splitAndLost, mount}
	case volume == Temporary:
		return Risk{"keeps its data on a temporary volume", "each replica has its own data and loses it when the pod is replaced", mount}
	case volume == OnNode:
		return Risk{"keeps its data in a directory of the node", "each node has its own data, and a pod that moves loses it", mount}
	case volume == PerReplica && pod.Replicated:
		return Risk{"keeps its data on a separate volume for each replica", "replicas do not see each other's data", "run one replica"}
	case volume == Persistent && pod.Replicated && s.sqlite:
		return Risk{"shares one SQLite file between replicas", "replicas on different nodes can corrupt it", "run one replica"}
	}
	return Risk{}
}

// location returns the name of the setting with the path, or "" if there is none, and its value. A literal value keeps
// its templates.
func (s fileStore) location(c *resource.Component, resolved map[string]string) (setting, value string, known bool) {
	for _, name := range s.settings {
		for _, item := range slices.Backward(c.Spec.Metadata) {
			switch {
			case !strings.EqualFold(item.Name, name):
			case item.Value != nil && item.SecretKeyRef == nil:
				return name, string(*item.Value), true
			default:
				value, known = resolved[item.Name]
				return name, value, known
			}
		}
	}
	return "", "", false
}

// splitConnection returns the file and the options of a connection string of SQLite, which is a path or a file: URI.
func splitConnection(connection string) (file string, options url.Values) {
	file, query, _ := strings.Cut(strings.TrimSpace(connection), "?")
	options, _ = url.ParseQuery(query) // it keeps the valid options
	if rest, isURI := strings.CutPrefix(file, "file:"); isURI {
		file = strings.TrimPrefix(strings.TrimPrefix(rest, "//localhost"), "//")
		if unescaped, err := url.PathUnescape(file); err == nil {
			file = unescaped
		}
	}
	return file, options
}

// volumeOf returns the innermost volume that has a path.
func (p *Pod) volumeOf(location string) (volume Volume, mounted bool) {
	location = strings.ReplaceAll(location, "{appID}", p.AppID)
	if !path.IsAbs(location) {
		location = cmp.Or(p.Dir, "/") + "/" + location
	}
	location = path.Clean(location) + "/"
	longest := 0
	for _, m := range p.Mounts {
		if prefix := path.Join("/", m.Path) + "/"; strings.HasPrefix(location, prefix) && len(prefix) >= longest {
			volume, longest = m.Volume, len(prefix)
		}
	}
	return volume, longest > 0
}
