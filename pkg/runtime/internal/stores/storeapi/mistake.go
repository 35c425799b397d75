package storeapi

import (
	"fmt"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
)

// Mistake is an invalid field of a request.
type Mistake struct{ Field, Message string }

// Mistakef returns a Mistake with a formatted message.
func Mistakef(field, format string, args ...any) *Mistake {
	return &Mistake{field, fmt.Sprintf(format, args...)}
}

// WithDetails returns a block's error for the mistake, with details that name the field and the store.
func (m *Mistake) WithDetails(e *apierror.Error, category, store, reason string) error {
	return e.WithField(m.Field, m.Message).WithResource(category, store, "", "").WithReason(reason, nil)
}

// CheckName checks an ID, or the name of an index or a collection.
func CheckName(field, name string, maxBytes int) *Mistake {
	switch {
	case name == "":
		return Mistakef(field, "%s must not be empty", field)
	case len(name) > maxBytes:
		return Mistakef(field, "%s %.40q… has %d bytes: the limit is %d", field, name, len(name), maxBytes)
	case !filter.IsText(name):
		return Mistakef(field, "%s %.40q must be UTF-8 without NUL characters", field, name)
	}
	return nil
}

// CheckCount checks the length of a list.
func CheckCount(field string, count, limit int) *Mistake {
	if count > limit {
		return Mistakef(field, "%s has %d entries, and the limit is %d: send fewer", field, count, limit)
	}
	return nil
}
