package resource

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
)

const (
	defaultVersion     = "v1"
	defaultInitTimeout = 5 * time.Second
)

// ErrNoSecretStore is returned by Env.Secret if the secret store is not open.
// Resolve can succeed after the store was opened.
var ErrNoSecretStore = errors.New("the secret store is not open")

// SecretError is returned if a secret could not be read. It wraps
// ErrNoSecretStore if the store is not open.
type SecretError struct {
	Store, Secret string
	// Key is the key that the secret does not have. It is empty if the secret itself
	// could not be read.
	Key string
	Err error
}

// Error implements error.
func (e *SecretError) Error() string {
	if e.Key != "" {
		return fmt.Sprintf("secret %q in store %q: key %q: %v", e.Secret, e.Store, e.Key, e.Err)
	}
	return fmt.Sprintf("secret %q in store %q: %v", e.Secret, e.Store, e.Err)
}

// Unwrap returns the cause.
func (e *SecretError) Unwrap() error { return e.Err }

// VariableError is returned if an envRef in an optional component names a variable
// that is not set.
type VariableError struct{ Name string }

// Error implements error.
func (e *VariableError) Error() string {
	return fmt.Sprintf("envRef: the environment variable %s is not set", e.Name)
}

// Env provides the values for the references in a resource.
type Env struct {
	AppID string
	// Namespace is the namespace of the app. It may be empty.
	Namespace string
	// PodName replaces {podName}. It is empty outside Kubernetes.
	PodName string
	// LookupEnv reads an environment variable, like os.LookupEnv.
	LookupEnv func(name string) (string, bool)
	// EnvKeys lists the variables that an envRef may name. If it is empty, all are
	// allowed.
	EnvKeys []string
	// DefaultSecretStore is used by resources that do not name a secret store.
	DefaultSecretStore string
	// InlinedSecretStore is a secret store whose secrets are already in the
	// resources: the value beside a secretKeyRef is the secret in base64. The operator
	// does this for the store "kubernetes".
	InlinedSecretStore string
	// Secret reads a secret. It may wait for the network. It returns an error that
	// wraps ErrNoSecretStore if the store is not open.
	Secret func(ctx context.Context, store, name string) (map[string]string, error)
	// Used is called with each value that is taken from the result of Secret. It may be nil.
	Used func(store string, ref SecretKeyRef, value string)
	// Omit is called if Secret has failed for a setting. If it returns true, the resource is resolved without that
	// setting. It may be nil.
	Omit func(setting string, err *SecretError) bool
	// Log receives a warning if an envRef names a variable that is not set, or if a secretKeyRef
	// has no secret store. It may be nil.
	Log *slog.Logger
}

// Resolve replaces references and templates with their values. The error lists
// everything that could not be resolved and never contains a value. It wraps
// ErrNoSecretStore and a *SecretError if the component must wait for its secret
// store.
func (c *Component) Resolve(ctx context.Context, env Env) (ResolvedComponent, error) {
	spec := ResolvedComponent{
		Name:         c.Name(),
		Type:         c.Spec.Type,
		Version:      c.Spec.Version,
		Namespace:    c.Namespace(),
		Metadata:     make(map[string]string, len(c.Spec.Metadata)),
		SecretKeys:   make(map[string]string),
		IgnoreErrors: c.Spec.IgnoreErrors,
		InitTimeout:  time.Duration(c.Spec.InitTimeout),
	}
	if spec.Version == "" {
		spec.Version = defaultVersion
	}
	if spec.InitTimeout == 0 {
		spec.InitTimeout = defaultInitTimeout
	}
	// A broker gets the names that Dapr uses. Other components have stored data under the names without a namespace.
	if env.Namespace == "" && strings.HasPrefix(spec.Type, "pubsub.") {
		env.Namespace = "default"
	}
	r := newResolver(env, c.Auth)
	r.optional, r.owner = c.Spec.IgnoreErrors, "component "+spec.LogName()+": "
	err := r.all(ctx, "metadata", c.Spec.Metadata, func(p NameValuePair, value string) {
		spec.Metadata[p.Name] = value
		spec.Namespaced = spec.Namespaced || p.Value != nil && strings.Contains(string(*p.Value), "{namespace}")
		if p.Value != nil && strings.EqualFold(p.Name, "consumerID") {
			spec.TemporaryConsumer = env.isTemporary(string(*p.Value))
		}
		if p.needsSecret() || r.inlined(p) {
			spec.SecretKeys[p.Name] = p.SecretKeyRef.Name
		}
	})
	if err != nil {
		return ResolvedComponent{}, fmt.Errorf("component %s: %w", spec.LogName(), err)
	}
	return spec, nil
}

var (
	// generatedPod matches the random end that Kubernetes gives to the name of a pod, such as one of a Deployment.
	generatedPod = regexp.MustCompile(`-[bcdfghjklmnpqrstvwxz2456789]{5}$`)
	// statefulPod matches the name of a pod of a StatefulSet, which the pod's successor has too.
	statefulPod = regexp.MustCompile(`-\d+$`)
)

// isTemporary reports whether the templates in a value give the next sidecar another result.
func (e Env) isTemporary(value string) bool {
	hasRandomName := generatedPod.MatchString(e.PodName) && !statefulPod.MatchString(e.PodName)
	changesWithPod := hasRandomName && strings.Contains(value, "{podName}")
	return changesWithPod || strings.Contains(value, "{uuid}")
}

// Values returns the values of the pairs by name. what is the field for errors. Secret may be nil.
func (e Env) Values(ctx context.Context, what string, pairs []NameValuePair) (map[string]string, error) {
	values := make(map[string]string, len(pairs))
	err := newResolver(e, Auth{}).all(ctx, what, pairs, func(p NameValuePair, value string) { values[p.Name] = value })
	return values, err
}

// resolver resolves the values of one resource. It reads each secret only once.
type resolver struct {
	env      Env
	optional bool   // the app can do without the resource
	owner    string // the start of a warning
	store    string
	secrets  map[string]map[string]string
}

func newResolver(env Env, auth Auth) *resolver {
	return &resolver{env: env, store: auth.storeOr(env.DefaultSecretStore), secrets: make(map[string]map[string]string)}
}

// all calls set with the value of each pair.
func (r *resolver) all(ctx context.Context, what string, pairs []NameValuePair, set func(NameValuePair, string)) error {
	var errs []error
	for _, p := range pairs {
		value, err := r.pair(ctx, p)
		if r.omits(p.Name, err) {
			continue
		}
		if err == nil && value == "" {
			err = r.checkEmpty(p)
		}
		if err != nil {
			err = fmt.Errorf("%s %s: %w", what, p.Name, err)
		}
		if errors.Is(err, ErrNoSecretStore) {
			return err // the caller tries again when the store is open
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		set(p, value)
	}
	return errors.Join(errs...)
}

// checkEmpty reports a pair whose secret is empty, as it is in secretstores.local.env if the variable is not set.
func (r *resolver) checkEmpty(p NameValuePair) error {
	isFromStore := p.needsSecret() && r.store != ""
	switch {
	case !isFromStore && !r.inlined(p):
	case strings.EqualFold(p.Name, "primaryEncryptionKey"):
		return fmt.Errorf(`the secret %q is empty, so values would be stored in clear text: give it a key and run "dapr state reencrypt", or remove the setting`, p.SecretKeyRef.Name)
	case r.env.Log != nil:
		r.env.Log.Warn(fmt.Sprintf("%s%s is empty, because the secret %q in the store %q is empty or not set", r.owner, p.Name, p.SecretKeyRef.Name, r.store))
	}
	return nil
}

// omits reports whether the resource does without a setting whose value has an error, which may be nil.
func (r *resolver) omits(setting string, err error) bool {
	unread, ok := errors.AsType[*SecretError](err)
	return ok && unread.Key == "" && r.env.Omit != nil && r.env.Omit(setting, unread)
}

func (r *resolver) pair(ctx context.Context, p NameValuePair) (string, error) {
	switch {
	case r.inlined(p):
		value, err := base64.StdEncoding.DecodeString(string(*p.Value))
		if err != nil {
			return "", fmt.Errorf("the secret %q that the operator sent is not base64", p.SecretKeyRef.Name)
		}
		return string(value), nil
	case p.Value != nil:
		return r.expand(string(*p.Value))
	case p.EnvRef != "":
		return r.environment(p.EnvRef)
	case p.SecretKeyRef != nil && r.store == "" && !Protects(p.Name):
		// Files that were written for Kubernetes often meet a local server without a password.
		if r.env.Log != nil {
			r.env.Log.Warn(fmt.Sprintf("%s%s is empty: set auth.secretStore to the name of a secret store that has %q", r.owner, p.Name, p.SecretKeyRef.Name))
		}
	case p.SecretKeyRef != nil:
		return r.secret(ctx, *p.SecretKeyRef)
	}
	return "", nil
}

// protecting are the settings that Protects knows.
var protecting = strings.Fields(`primaryEncryptionKey secondaryEncryptionKey oldEncryptionKeys encryptActorState enableTLS
	allowedTopics protectedTopics publishingScopes subscriptionScopes prefix rego rule`)

// Protects reports whether a setting of a component turns on encryption or restricts access, so that the
// component would work without this protection if the value got lost.
func Protects(setting string) bool {
	return slices.ContainsFunc(protecting, func(name string) bool { return strings.EqualFold(name, setting) })
}

// inlined reports whether the value of the pair is the secret in base64.
func (r *resolver) inlined(p NameValuePair) bool {
	return p.Value != nil && p.SecretKeyRef != nil && r.store != "" && r.store == r.env.InlinedSecretStore
}

var template = regexp.MustCompile(`\{(uuid|podName|namespace|appID)\}`)

// expand replaces the templates. Each {uuid} gets a new UUID.
func (r *resolver) expand(s string) (string, error) {
	var err error
	s = template.ReplaceAllStringFunc(s, func(t string) string {
		switch t {
		case "{uuid}":
			return uuid.NewString()
		case "{namespace}":
			return r.env.Namespace + "." + r.env.AppID
		case "{appID}":
			return r.env.AppID
		}
		if r.env.PodName == "" {
			err = errors.New("{podName}: the environment variable POD_NAME is not set")
		}
		return r.env.PodName
	})
	return s, err
}

func (r *resolver) environment(name string) (string, error) {
	if err := r.env.allows(name); err != nil {
		return "", err
	}
	if r.env.LookupEnv != nil {
		if value, ok := r.env.LookupEnv(name); ok {
			return value, nil
		}
	}
	err := &VariableError{name}
	if r.optional {
		return "", err
	}
	if r.env.Log != nil {
		r.env.Log.Warn(err.Error() + ": its value is empty")
	}
	return "", nil
}

// allows rejects the sidecar's own variables, because some contain tokens.
func (e Env) allows(name string) error {
	upper := strings.ToUpper(name) // Windows ignores the case of names
	switch {
	case strings.Contains(name, " "):
		return fmt.Errorf("envRef: %q contains a space", name)
	case upper == "APP_API_TOKEN" || strings.HasPrefix(upper, "DAPR_"):
		return fmt.Errorf("envRef: %s is reserved for the sidecar", name)
	case len(e.EnvKeys) > 0 && !slices.Contains(e.EnvKeys, name):
		return fmt.Errorf("envRef: %s is not listed in DAPR_ENV_KEYS", name)
	}
	return nil
}

func (r *resolver) secret(ctx context.Context, ref SecretKeyRef) (string, error) {
	if r.store == "" {
		return "", fmt.Errorf("secretKeyRef to %q: set auth.secretStore to the name of a secret store", ref.Name)
	}
	data, known := r.secrets[ref.Name]
	if !known {
		err := ErrNoSecretStore
		if r.env.Secret != nil {
			data, err = r.env.Secret(ctx, r.store, ref.Name)
		}
		if err != nil {
			return "", &SecretError{Store: r.store, Secret: ref.Name, Err: err}
		}
		r.secrets[ref.Name] = data
	}
	key := ref.Key
	if key == "" {
		key = ref.Name
	}
	value, ok := data[key]
	if !ok {
		return "", &SecretError{Store: r.store, Secret: ref.Name, Key: key, Err: errors.New("the secret does not have this key")}
	}
	if r.env.Used != nil {
		r.env.Used(r.store, SecretKeyRef{Name: ref.Name, Key: key}, value)
	}
	return value, nil
}
