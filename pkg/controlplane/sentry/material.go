package sentry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/security/authority"
)

// material is the key material that all replicas share.
type material struct {
	authority.Bundle
	// JWTKey signs JWTs. JWKS is the set of keys that verify them. Both are empty while
	// JWTs are disabled.
	JWTKey, JWKS []byte
}

// names are the names of the parts: of files, or of keys in the Secret and the ConfigMap.
type names struct{ anchors, issuer, key, jwtKey, jwks string }

// store stores the key material where all replicas can read it.
type store interface {
	// load returns the material. It calls complete to add missing parts and stores them.
	// If several replicas do this at once, all return the material of the first one.
	load(ctx context.Context, complete func(material) (m material, changed bool, err error)) (material, error)
}

// generator creates missing parts of the key material.
type generator struct {
	options authority.Options
	jwt     *jwtOptions // nil when no JWTs are issued
	renewal renewal
	now     func() time.Time
}

// complete creates the parts that are missing. It never replaces an existing part: if the
// parts do not fit together, it returns an error.
func (g generator) complete(have material) (want material, changed bool, err error) {
	want = have
	o := g.options
	o.Now = g.now()
	switch missing := have.Missing(); {
	case missing == "":
		_, err := authority.Parse(have.Bundle, o.Now)
		if errors.Is(err, authority.ErrExpired) {
			err = fmt.Errorf("%w; %s", err, cmp.Or(g.renewal.obstacle(have.Bundle), "its renewal cannot be stored: give sentry write access"))
		}
		if err != nil {
			return have, false, err
		}
	case have.Empty():
		if want.Bundle, err = authority.New(o); err != nil {
			return have, false, err
		}
		changed = true
	default:
		return have, false, fmt.Errorf("%s is missing, but other parts exist: add it, or delete all parts to create new ones", missing)
	}
	if g.jwt == nil {
		return want, changed, nil
	}
	var added bool
	want.JWTKey, want.JWKS, added, err = g.jwt.complete(have.JWTKey, have.JWKS)
	return want, changed || added, err
}
