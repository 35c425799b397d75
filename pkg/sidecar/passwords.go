package sidecar

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// missingPasswords are the passwords of a component whose secrets do not exist. Files for development often refer to such
// a secret, for a server that needs no password.
type missingPasswords struct {
	component *resource.Component
	warn      func(text string)
	// current describes those of the running attempt to open the component, and previous those of the attempt before.
	current, previous []string
}

// begin starts an attempt, and lets its Env leave out the missing passwords.
func (m *missingPasswords) begin(env *resource.Env) {
	m.previous, m.current = m.current, nil
	env.Omit = m.omit
}

func (m *missingPasswords) omit(setting string, err *resource.SecretError) bool {
	notFound := errors.Is(err, errclass.Missing) && !errors.Is(err, resource.ErrNoSecretStore)
	if !notFound || !catalog.IsClientPassword(m.component, setting) {
		return false
	}
	text := fmt.Sprintf("connects without %s, because the store %q has no secret %q", setting, err.Store, err.Secret)
	if !slices.Contains(m.previous, text) { // a component that fails is tried every few seconds
		m.warn(text)
	}
	m.current = append(m.current, text)
	return true
}

// explain adds the missing passwords to the error of the attempt, which may be nil.
func (m *missingPasswords) explain(err error) error {
	if err == nil || len(m.current) == 0 {
		return err
	}
	return fmt.Errorf("%w; the component %s", err, strings.Join(m.current, ", and "))
}
