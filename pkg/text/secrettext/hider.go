package secrettext

import (
	"errors"
	"strings"
	"sync"
)

// Hider replaces the secrets of one component with asterisks. A nil Hider changes nothing. It is safe for
// concurrent use.
type Hider struct {
	secrets func() *Values // most components never fail, so it looks for them on its first use
}

// NewHider returns the Hider for the settings of a component, which must not change afterwards. It knows the values
// of the settings that are named in fromStore, those of settings such as redisPassword, and the credentials within
// all values, such as the password in a URL. Of the last two, it also hides the parts that a parser has split off.
func NewHider(settings, fromStore map[string]string) *Hider {
	return &Hider{sync.OnceValue(func() *Values { return InSettings(settings, fromStore) })}
}

// Text returns the text without the secrets.
func (h *Hider) Text(text string) string {
	if h == nil || text == "" {
		return text
	}
	return h.secrets().Hide(text)
}

// Err returns an error whose text has no secrets. It wraps err, so errors.Is and errors.As work as before.
func (h *Hider) Err(err error) error {
	if h == nil || err == nil {
		return err
	}
	text := err.Error()
	if clean := h.around(text, err); clean != text {
		return &hidden{clean, err}
	}
	return err
}

// around returns the text of an error without the secrets, but with all of the error's advice.
func (h *Hider) around(text string, err error) string {
	advice, _ := errors.AsType[Advice](err)
	before, after, found := strings.Cut(text, string(advice))
	if !found {
		return h.Text(text)
	}
	return h.Text(before) + string(advice) + h.Text(after)
}

type hidden struct {
	text  string
	cause error
}

func (e *hidden) Error() string { return e.text }
func (e *hidden) Unwrap() error { return e.cause }
