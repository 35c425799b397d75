// Package store reads and writes one state store. It adds key prefixes, encryption, batches and policies to the calls of
// a driver, and finds the rows of an app as the database has them.
package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// Store is a state store as one app sees it. After Connect, its fields do not change, and it is safe for concurrent use.
type Store struct {
	AppID     string
	Namespace string // empty outside Kubernetes

	Name   string
	Kind   string // the component's type
	Driver contrib.Store
	Can    *driver.Capabilities
	Prefix string  // of every key, with the separator
	Cipher *Cipher // nil if values are not encrypted
	Sealer *Sealer // encrypts the rows of actors instead
	Target *outbound.Target

	Expires   bool // the component has a ttlInSeconds for all values
	Volatile  bool // its data is lost when the sidecar exits
	ForActors bool // the component has actorStateStore
	Shared    bool // other apps can have the same keys
	nested    bool // the app's keys may contain the separator
}

// New reads the settings for keys and encryption, and logs those that have no effect. All calls of the driver go
// through target. Call Connect next.
func New(spec component.Spec, appID, namespace string, target *outbound.Target, log *slog.Logger) (s *Store, err error) {
	s = &Store{AppID: appID, Namespace: namespace, Name: spec.Name, Kind: spec.Type, Target: target}
	_, s.Expires = spec.Property(TTLKey)
	s.Volatile = strings.EqualFold(spec.Type, "state.in-memory")
	forActors, _ := spec.Property("actorStateStore")
	s.ForActors = kitstrings.IsTruthy(forActors)
	s.Target.Final = isMistake
	if s.Prefix, err = s.keyPrefix(spec); err != nil {
		return nil, err
	}
	s.Shared = !s.HasOwnPrefix()
	if s.Cipher, err = newCipher(spec); err != nil {
		return nil, err
	}
	for _, name := range keySettings {
		if v, _ := spec.Property(name); v != "" && secretName(spec, name) == "" {
			log.Warn("values are not encrypted: write the key as a secretKeyRef, not as a value", "component", spec.LogName(), "metadata", name)
		}
	}
	if s.Sealer, err = newSealer(spec, s.Cipher, s.ForActors); err != nil {
		return nil, err
	}
	if s.Sealer.Forgotten {
		log.Warn(`actor state and workflow histories are not encrypted: set encryptActorState to "true", or to "false" to keep them in clear text`, "component", spec.LogName())
	}
	if s.Sealer.On && !s.ForActors {
		log.Warn("encryptActorState has no effect: set it on the store that has actorStateStore", "component", spec.LogName())
	}
	return s, nil
}

// HasOwnPrefix reports whether the prefix of keys names the app.
func (s *Store) HasOwnPrefix() bool {
	return s.Prefix == s.AppID+Separator || s.Prefix == s.Namespace+"."+s.AppID+Separator
}

// Connect connects the component's driver and reads its capabilities. After a success, the caller must close Driver.
func (s *Store) Connect(ctx context.Context, drivers *component.Registry[contrib.Store], spec component.Spec, log *slog.Logger) (err error) {
	if s.Driver, err = drivers.New(spec, log); err != nil {
		return err
	}
	metadata := contrib.Metadata{Base: contribmetadata.Base{Name: spec.Name, Properties: spec.Metadata}}
	if err := s.Driver.Init(ctx, metadata); err != nil {
		component.CloseFailed(s.Driver)
		return err
	}
	s.Target.WithDriver(s.Driver)
	s.Can = driver.Inspect(s.Driver)
	s.Shared = s.Shared || s.Can.DropsPrefix
	if s.Can.KeyScanner != nil {
		if s.Can.KeyScanner, err = driver.SealedScanner(s.Can.KeyScanner); err != nil {
			component.CloseFailed(s.Driver)
			return err
		}
	}
	return nil
}

// FitsActors reports whether the driver has transactions with ETags, which actors need.
func (s *Store) FitsActors() bool {
	return s.Can.Transactional != nil && s.Can.Has(contrib.FeatureETag)
}

// Separator is between the prefix and the app's key.
const Separator = component.KeySeparator

// keyPrefix returns the prefix of all keys.
func (s *Store) keyPrefix(spec component.Spec) (string, error) {
	scoped := s.AppID
	if s.Namespace != "" {
		scoped = s.Namespace + "." + s.AppID
	}
	return component.KeyPrefix(spec, s.AppID, map[string]string{"namespace": scoped})
}

// DriverKey returns the key in the database for the app's key.
func (s *Store) DriverKey(key string) (string, error) {
	if key == "" {
		return "", stateerr.EmptyKey(s.Name)
	}
	if !s.nested && strings.Contains(key, Separator) {
		return "", stateerr.IllegalKey(s.Name, key)
	}
	stored := s.Prefix + key
	return stored, s.checkKey(stored)
}

// checkKey returns an error if a key in the database breaks the driver's rule.
func (s *Store) checkKey(stored string) error {
	if s.Can.KeyRule == nil {
		return nil
	}
	if err := s.Can.KeyRule.CheckKey(stored); err != nil {
		return stateerr.KeyRule(s.Name, fmt.Sprintf("the key %.100q", stored), &driver.KeyError{Rule: err.Error()})
	}
	return nil
}

// isMistake reports whether a driver's error is due to the request.
func isMistake(err error) bool {
	invalidTTL := strings.Contains(err.Error(), "incorrect value for metadata 'ttlInSeconds'") // the library's error has no type
	return invalidTTL || errors.As(err, new(*contrib.ETagError)) || errors.As(err, new(*driver.KeyError))
}
