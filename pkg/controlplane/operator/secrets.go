package operator

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
)

// secretRefresh is how often the Secrets of resources are read again. A watch would need the right to list all Secrets.
const secretRefresh = time.Minute

type resourceKey struct{ plural, namespace, name string }

func keyOf(plural string, o *unstructured.Unstructured) resourceKey {
	return resourceKey{plural, o.GetNamespace(), o.GetName()}
}

// digest identifies a spec with its secrets. The zero value means that sidecars may have different ones.
type digest [sha256.Size]byte

// encode returns the resource as JSON. References to secrets of the store "kubernetes" are replaced by the
// secrets, which were not read before since. It fails if the API server does not respond: a component
// without its secret could not be opened.
func (r *resources) encode(ctx context.Context, plural string, o *unstructured.Unstructured, since time.Time) ([]byte, error) {
	in := inliner{get: r.secretsSince(ctx, since), log: r.log, o: o}
	in.resource(plural)
	if in.err != nil {
		// Sidecars do not repeat a failed reload, so the next refresh must send the resource.
		r.noteSent(keyOf(plural, o), digest{})
		return nil, in.err
	}
	if in.inlined+in.unresolved > 0 {
		r.noteSent(keyOf(plural, o), in.digest())
	}
	return json.Marshal(in.o)
}

// secretSource returns the data of a Secret, or an error of the API server.
type secretSource func(types.NamespacedName) (map[string][]byte, error)

func (r *resources) secretsSince(ctx context.Context, since time.Time) secretSource {
	return func(key types.NamespacedName) (map[string][]byte, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		return r.secrets.get(key, since)
	}
}

// oldestSecret returns since when the Secrets for a caller must have been read. Any read will do for a sidecar
// that follows the kind, because refreshSecrets sends it what changes. One that starts may never ask again.
func (r *resources) oldestSecret(plural string, who caller) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams[streamKey{plural, who}] > 0 {
		return time.Time{}
	}
	return time.Now().Add(-r.secrets.recent)
}

// forgetSecrets is called before a version of a resource can be listed, because its Secrets often change with it.
func (r *resources) forgetSecrets(plural string, o *unstructured.Unstructured) {
	in := inliner{log: slog.New(slog.DiscardHandler), o: o, get: func(key types.NamespacedName) (map[string][]byte, error) {
		r.secrets.forget(key)
		return nil, nil
	}}
	in.resource(plural)
}

func (r *resources) noteSent(key resourceKey, d digest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if earlier, known := r.sent[key]; known && earlier != d {
		d = digest{}
	}
	r.sent[key] = d
}

// refreshSecrets sends the resources again whose Secrets differ from those that sidecars have got. It reads each
// Secret once, and forgets those that it has not needed. A resource with a Secret that cannot be read is not sent,
// so its component stays open.
func (r *resources) refreshSecrets(ctx context.Context) {
	began := time.Now()
	defer r.secrets.forgetBefore(began)
	for key, sent := range r.followed() {
		o := r.cached(key)
		if o == nil {
			continue
		}
		in := inliner{get: r.secretsSince(ctx, began), log: slog.New(slog.DiscardHandler), o: o}
		in.resource(key.plural)
		changed := in.inlined > 0 && in.unresolved == 0 && in.digest() != sent
		if changed && r.cached(key) == o { // a newer version has its own event
			r.log.Info(fmt.Sprintf("%s %s/%s is sent again, with the current values of its Secrets", o.GetKind(), key.namespace, key.name))
			r.send(key.plural, o, o)
		}
	}
}

// followed returns what was sent of the resources in the namespaces that have followers. It forgets deleted ones.
func (r *resources) followed() map[resourceKey]digest {
	r.mu.Lock()
	defer r.mu.Unlock()
	namespaces := make(map[string]bool)
	for _, followers := range r.followers {
		for f := range followers {
			namespaces[f.who.namespace] = true
		}
	}
	followed := make(map[resourceKey]digest)
	for key, sent := range r.sent {
		if r.cached(key) == nil {
			delete(r.sent, key)
		} else if namespaces[key.namespace] {
			followed[key] = sent
		}
	}
	return followed
}

// cached returns a resource, or nil.
func (r *resources) cached(key resourceKey) *unstructured.Unstructured {
	item, _, _ := r.informers[key.plural].GetIndexer().GetByKey(key.namespace + "/" + key.name) // a cache in memory does not fail
	o, _ := item.(*unstructured.Unstructured)
	return o
}

// inliner replaces references to secrets by their values.
type inliner struct {
	get secretSource
	log *slog.Logger
	o   *unstructured.Unstructured
	// read has the Secrets by name, so that all keys of one are of the same version. Those that could not be read are nil.
	read map[string]map[string][]byte
	err  error // the first one

	inlined, unresolved int // count the references
}

// resource replaces in.o by a copy with the secrets, if its kind can have any.
func (in *inliner) resource(plural string) {
	in.read = make(map[string]map[string][]byte)
	switch plural {
	case components, configurations, endpoints:
		in.o = in.o.DeepCopy()
		in.section(in.o.Object, "spec")
	case mcpServers:
		in.o = in.o.DeepCopy()
		for _, transport := range []string{"streamableHTTP", "sse"} {
			found, _, _ := unstructured.NestedFieldNoCopy(in.o.Object, "spec", "endpoint", transport)
			settings, _ := found.(map[string]any)
			in.section(settings, "headers")
		}
	}
}

func (in *inliner) digest() digest {
	spec, _ := json.Marshal(in.o.Object["spec"]) // it was read from JSON
	return sha256.Sum256(spec)
}

// section replaces the references in a field of parent, unless the auth beside it names another secret store.
func (in *inliner) section(parent map[string]any, field string) {
	if store, _, _ := unstructured.NestedString(parent, "auth", "secretStore"); store == "" || store == builtinStore {
		in.walk(parent[field])
	}
}

// walk replaces all references below v. A reference that cannot be resolved stays: the
// sidecar then reads the secret itself and reports what is missing.
func (in *inliner) walk(v any) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			in.walk(item)
		}
	case map[string]any:
		ref, ok := v["secretKeyRef"].(map[string]any)
		if !ok {
			for _, item := range v {
				in.walk(item)
			}
			return
		}
		if v["value"] != nil { // it overrides the reference; with both, the sidecar would expect base64
			delete(v, "secretKeyRef")
			return
		}
		name, _ := ref["name"].(string)
		if name == "" {
			return // some programs write empty references
		}
		key, _ := ref["key"].(string)
		if key == "" {
			key = name
		}
		if value, found := in.secret(name)[key]; found {
			v["value"] = base64.StdEncoding.EncodeToString(value)
			in.inlined++
		} else {
			in.unresolved++
		}
	}
}

func (in *inliner) secret(name string) map[string][]byte {
	if data, known := in.read[name]; known {
		return data
	}
	data, err := in.get(types.NamespacedName{Namespace: in.o.GetNamespace(), Name: name})
	resource := fmt.Sprintf("%s %s/%s", in.o.GetKind(), in.o.GetNamespace(), in.o.GetName())
	switch {
	case apierrors.IsNotFound(err):
		in.log.Warn(fmt.Sprintf("%s refers to the Secret %q, which does not exist in its namespace", resource, name))
	case apierrors.IsForbidden(err):
		in.log.Warn(fmt.Sprintf("%s refers to the Secret %q, which cannot be read", resource, name), "error", err)
	case err != nil && in.err == nil:
		in.err = fmt.Errorf("read the Secret %q of %s: %w", name, resource, err)
	}
	in.read[name] = data
	return data
}
