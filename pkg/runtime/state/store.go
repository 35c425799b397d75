package state

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/batch"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/keyscan"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

// store is an open state store.
type store struct {
	name   string
	kind   string // the component's type
	driver contrib.Store
	prefix string  // of every key, with the separator
	cipher *cipher // nil if values are not encrypted
	sealer *sealer // encrypts the rows of actors instead
	outbox *outbox // nil if transactions publish nothing
	target *outbound.Target

	expires   bool // the component has a ttlInSeconds for all values
	volatile  bool // its data is lost when the sidecar exits
	forActors bool // the component has actorStateStore
	shared    bool // other apps can have the same keys
	nested    bool // the app's keys may contain the separator

	// ignoredTTL says that a value was saved with a time to live, which the driver does not support. The copies of a store share it.
	ignoredTTL *atomic.Bool
	// importing says that the store has the mark of an unfinished import.
	importing *atomic.Bool

	features      []contrib.Feature
	transactional contrib.TransactionalStore // nil if not supported
	querier       contrib.Querier            // nil if not supported
	lister        contrib.KeysLiker          // nil if not supported
	keyScanner    keyscan.Scanner            // nil if not supported
	keyRule       keyrule.Checker            // nil if every key is allowed
	maxOperations int                        // of a transaction; no limit if below 1
	batches       batch.Limits

	release func() // ends the claim to be the actors' store
}

// openStore reads the sidecar's part of the component's metadata and connects the
// driver.
func (b *Block) openStore(ctx context.Context, spec component.Spec) (s *store, err error) {
	s = &store{
		name: spec.Name, target: outbound.ToComponent(b.rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name)), release: func() {},
		ignoredTTL: new(atomic.Bool), importing: new(atomic.Bool),
	}
	_, s.expires = spec.Property("ttlInSeconds")
	s.kind = spec.Type
	s.volatile = strings.EqualFold(spec.Type, "state.in-memory")
	s.target.Final = isMistake
	if s.prefix, err = b.keyPrefix(spec); err != nil {
		return nil, fmt.Errorf("state store %s: %w", spec.Name, err)
	}
	s.shared = s.prefix != b.appID+separator && s.prefix != b.namespace+"."+b.appID+separator
	if s.cipher, err = newCipher(spec); err != nil {
		return nil, fmt.Errorf("state store %s: %w", spec.Name, err)
	}
	for _, name := range keySettings {
		if v, _ := spec.Property(name); v != "" && secretName(spec, name) == "" {
			b.log.Warn("values are not encrypted: write the key as a secretKeyRef, not as a value", "component", spec.LogName(), "metadata", name)
		}
	}
	if s.outbox, err = b.newOutbox(spec); err != nil {
		return nil, fmt.Errorf("state store %s: %w", spec.Name, err)
	}
	forActors, _ := spec.Property("actorStateStore")
	if s.sealer, err = newSealer(spec, s.cipher, kitstrings.IsTruthy(forActors)); err != nil {
		return nil, fmt.Errorf("state store %s: %w", spec.Name, err)
	}
	if s.sealer.forgotten {
		b.log.Warn(`actor state and workflow histories are not encrypted: set encryptActorState to "true", or to "false" to keep them in clear text`, "component", spec.LogName())
	}
	if s.sealer.on && !kitstrings.IsTruthy(forActors) {
		b.log.Warn("encryptActorState has no effect: set it on the store that has actorStateStore", "component", spec.LogName())
	}
	if kitstrings.IsTruthy(forActors) {
		if err := b.claimActors(spec.Name); err != nil {
			return nil, fmt.Errorf("state store %s: %w", spec.Name, err)
		}
		s.forActors, s.release = true, b.releaseActors
	}
	if err := s.connect(ctx, spec, component.DriverLog(b.log, spec)); err != nil {
		s.release()
		return nil, fmt.Errorf("open state store %s: %w", spec.LogName(), err)
	}
	if err := b.findImport(ctx, s); err != nil {
		return nil, errors.Join(fmt.Errorf("open state store %s: %w", spec.LogName(), err), s.Close())
	}
	if kitstrings.IsTruthy(forActors) && !s.fitsActors() {
		b.log.Warn("actorStateStore has no effect: the store does not support transactions with etags", "component", spec.LogName())
	}
	return s, nil
}

// connect connects the driver and reads its features.
func (s *store) connect(ctx context.Context, spec component.Spec, log *slog.Logger) (err error) {
	if s.driver, err = Drivers.New(spec, log); err != nil {
		return err
	}
	metadata := contrib.Metadata{Base: contribmetadata.Base{Name: spec.Name, Properties: spec.Metadata}}
	if err := s.driver.Init(ctx, metadata); err != nil {
		component.CloseFailed(s.driver)
		return err
	}
	s.target.WithDriver(s.driver)
	s.features = s.driver.Features()
	if slices.Contains(s.features, contrib.FeatureTransactional) {
		s.transactional, _ = s.driver.(contrib.TransactionalStore)
	}
	if blobs, ok := s.driver.(prefixDropper); ok && blobs.DropsPrefix() {
		s.shared = true
	}
	s.batches = batch.LimitsOf(s.driver)
	s.keyRule, _ = s.driver.(keyrule.Checker)
	s.lister, _ = s.driver.(contrib.KeysLiker)
	if scanner, ok := s.driver.(keyscan.Scanner); ok {
		if s.keyScanner, err = keyscan.Sealed(scanner); err != nil {
			component.CloseFailed(s.driver)
			return err
		}
	}
	if limited, ok := s.driver.(contrib.TransactionalStoreMultiMaxSize); ok {
		s.maxOperations = limited.MultiMaxSize()
	}
	if unlisted, ok := s.driver.(unlistedQuerier); ok && unlisted.AnswersQueries() || slices.Contains(s.features, contrib.FeatureQueryAPI) {
		s.querier, _ = s.driver.(contrib.Querier)
	}
	return nil
}

// prefixDropper is a driver that may store keys without their prefix.
type prefixDropper interface{ DropsPrefix() bool }

// unlistedQuerier is a driver that may support queries although its features do not list
// them.
type unlistedQuerier interface{ AnswersQueries() bool }

// Close implements io.Closer.
func (s *store) Close() error {
	s.release()
	return s.driver.Close()
}

func (s *store) fitsActors() bool {
	return s.transactional != nil && slices.Contains(s.features, contrib.FeatureETag)
}

// capabilities returns the driver's features, and "ACTOR" if the store can have the
// state of actors.
func (s *store) capabilities() []string {
	names := make([]string, 0, len(s.features)+1)
	for _, f := range s.features {
		names = append(names, string(f))
	}
	if s.fitsActors() {
		names = append(names, "ACTOR")
	}
	return names
}

// separator is between the prefix and the app's key.
const separator = component.KeySeparator

// keyPrefix returns the prefix of all keys.
func (b *Block) keyPrefix(spec component.Spec) (string, error) {
	scoped := b.appID
	if b.namespace != "" {
		scoped = b.namespace + "." + b.appID
	}
	return component.KeyPrefix(spec, b.appID, map[string]string{"namespace": scoped})
}

// driverKey returns the key in the database for the app's key.
func (s *store) driverKey(key string) (string, error) {
	if key == "" {
		return "", errEmptyKey(s.name)
	}
	if !s.nested && strings.Contains(key, separator) {
		return "", errIllegalKey(s.name, key)
	}
	stored := s.prefix + key
	return stored, s.checkKey(stored)
}

// checkKey returns an error if a key in the database breaks the driver's rule.
func (s *store) checkKey(stored string) error {
	if s.keyRule == nil {
		return nil
	}
	if err := s.keyRule.CheckKey(stored); err != nil {
		return errKeyRule(s.name, fmt.Sprintf("the key %.100q", stored), &keyrule.Error{Rule: err.Error()})
	}
	return nil
}

// isMistake reports whether a driver's error is due to the request.
func isMistake(err error) bool {
	invalidTTL := strings.Contains(err.Error(), "incorrect value for metadata 'ttlInSeconds'") // the library's error has no type
	return invalidTTL || errors.As(err, new(*contrib.ETagError)) || errors.As(err, new(*keyrule.Error))
}
