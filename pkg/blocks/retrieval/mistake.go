package retrieval

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// Mistake is an invalid field of a request.
type Mistake struct{ Field, Message string }

// Mistakef returns a Mistake with a formatted message.
func Mistakef(field, format string, args ...any) *Mistake {
	return &Mistake{field, fmt.Sprintf(format, args...)}
}

// Error implements error.
func (m *Mistake) Error() string { return m.Message }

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

// CheckUnderstood returns a Mistake if a query or a deletion has a part that the sidecar would ignore, although it may
// be a condition: a protobuf field of a later protocol, or a filter in the request's metadata. It accepts other requests.
func CheckUnderstood(request proto.Message) *Mistake {
	m := request.ProtoReflect()
	fields := m.Descriptor().Fields()
	query, queries := fields.ByName("query"), fields.ByName("queries")
	if query == nil && queries == nil && fields.ByName("filter") == nil {
		return nil
	}
	if m.Get(fields.ByName("metadata")).Map().Has(protoreflect.ValueOfString("filter").MapKey()) {
		return Mistakef("metadata", "metadata.filter has no effect: set the field filter of the query or the deletion")
	}
	parts := []protoreflect.Message{m}
	if query != nil {
		parts = append(parts, m.Get(query).Message())
	}
	for i := 0; queries != nil && i < m.Get(queries).List().Len(); i++ {
		parts = append(parts, m.Get(queries).List().Get(i).Message())
	}
	for _, part := range parts {
		if number := proto119.Undeclared(part.Interface()); number != 0 {
			return Mistakef(fmt.Sprint(number), "%s has the field number %d, which this sidecar does not know and which may be a condition: remove it, or upgrade the sidecar",
				part.Descriptor().Name(), number)
		}
	}
	return nil
}
