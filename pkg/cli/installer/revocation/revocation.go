// Package revocation replaces the keys of a certificate authority and revokes the old ones, while apps keep running:
//
//  1. It stores the next authority beside the old roots, and makes sentry create a key for JWTs.
//  2. It waits until each process has a certificate of the next authority.
//  3. It revokes the old roots, and withdraws the old keys for JWTs.
//  4. It waits until each process refuses the old key.
//
// A record beside the authority lets another run finish these steps. Each step can be repeated.
package revocation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// The default names under which sentry stores the key for JWTs, and the public keys that verify them.
const (
	defaultJWTKey = "jwt.key"
	defaultJWKS   = "jwks.json"
)

// Installation is a certificate authority with the processes that use it.
type Installation struct {
	// Sentry is the authority's identity.
	Sentry security.ID

	// update stores what change does to the authority's files. It may call change again after a conflict.
	update func(ctx context.Context, change func(files) error) error
	// peers lists the running processes.
	peers        func(ctx context.Context, r record) ([]peer, error)
	jwtKey, jwks string
	// reload exceeds the time after which each replica of sentry has read a change.
	reload time.Duration
}

// files is the content of the authority's directory or Secret, by name.
type files map[string][]byte

func (f files) bundle() authority.Bundle {
	return authority.Bundle{Anchors: f[authority.AnchorsKey], Issuer: f[authority.IssuerKey], Key: f[authority.SecretKey]}
}

// record is the stored state of an unfinished revocation.
type record struct {
	Started time.Time        `json:"started"`
	Old     authority.Bundle `json:"old"`
	Next    authority.Bundle `json:"next"`
}

// Status prints progress.
type Status interface {
	Info(format string, args ...any)
	Warning(format string, args ...any)
}

// Options configure Run. Only Force is optional.
type Options struct {
	// Successor returns the authority that replaces old, with old's roots. An unfinished revocation already has one.
	Successor func(old authority.Bundle) (authority.Bundle, error)
	// Force continues without the processes that do not follow.
	Force  bool
	Now    func() time.Time
	Status Status
}

// Result describes a finished revocation.
type Result struct {
	Bundle authority.Bundle
	// Refusing is the number of processes that were seen to refuse the old key.
	Refusing int
}

// Run revokes the current keys, or finishes an earlier revocation.
func (in *Installation) Run(ctx context.Context, o Options) (Result, error) {
	r, current, err := in.replaceKeys(ctx, o)
	if err != nil {
		return Result{}, err
	}
	result, err := in.finish(ctx, o, r, current)
	if err != nil {
		return Result{}, fmt.Errorf("the revocation is unfinished, and repeating the command continues it: %w", err)
	}
	return result, nil
}

func (in *Installation) replaceKeys(ctx context.Context, o Options) (r record, current authority.Bundle, err error) {
	err = in.update(ctx, func(f files) error {
		if r, err = openRecord(f, o); err != nil {
			return err
		}
		if bytes.Equal(f[authority.SecretKey], r.Old.Key) {
			f[authority.AnchorsKey], f[authority.IssuerKey], f[authority.SecretKey] = r.Next.Anchors, r.Next.Issuer, r.Next.Key
			delete(f, in.jwtKey) // Sentry creates another one, and adds it to the public keys.
		}
		current = f.bundle()
		return nil
	})
	return r, current, err
}

// openRecord reads the record of an unfinished revocation, or adds a new one to the files.
func openRecord(f files, o Options) (r record, err error) {
	if stored := f[security.RevocationRecordName]; len(stored) > 0 {
		if err := json.Unmarshal(stored, &r); err != nil || r.Next.Missing() != "" {
			return r, errors.New(security.RevocationRecordName + " beside the certificate authority is damaged: delete it, and repeat the command")
		}
		o.Status.Info("Continuing the revocation of %s, with the certificates that were chosen then", r.Started.UTC().Format(time.RFC3339))
		return r, nil
	}
	r = record{Started: o.Now(), Old: f.bundle()}
	if r.Next, err = o.Successor(r.Old); err != nil {
		return r, err
	}
	// A successor that cannot finish the revocation must not be stored.
	if _, err := authority.Revoke(r.Next, r.Old, o.Now()); err != nil {
		return r, err
	}
	f[security.RevocationRecordName], err = json.Marshal(r)
	return r, err
}

func (in *Installation) finish(ctx context.Context, o Options, r record, current authority.Bundle) (result Result, err error) {
	w := waiter{Options: o, sentry: in.Sentry, old: r.Old, current: current}
	w.peers = func(ctx context.Context) ([]peer, error) { return in.peers(ctx, r) }
	o.Status.Info("Waiting until all sidecars and services have certificates of the new key")
	if err := w.awaitCertificates(ctx); err != nil {
		return result, err
	}
	err = in.update(ctx, func(f files) error {
		if result.Bundle, err = authority.Revoke(f.bundle(), r.Old, o.Now().Add(in.reload)); err != nil {
			return err
		}
		f[authority.AnchorsKey] = result.Bundle.Anchors
		delete(f, in.jwks) // Sentry writes it again, with only the current key.
		return nil
	})
	if err != nil {
		return result, err
	}
	o.Status.Info("Waiting until they refuse the old key")
	// Until then, a replica of sentry could give the original roots to a process that has already been checked.
	if !backoff.Sleep(ctx, in.reload) {
		return result, ctx.Err()
	}
	if result.Refusing, err = w.awaitRefusals(ctx); err != nil {
		return result, err
	}
	return result, in.update(ctx, func(f files) error {
		var stored record
		if json.Unmarshal(f[security.RevocationRecordName], &stored) == nil && stored.Next.Equal(r.Next) { // Another user may have begun the next one.
			delete(f, security.RevocationRecordName)
		}
		return nil
	})
}
