package tracing

import (
	"context"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/baggage"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// The limits of W3C Baggage.
const (
	maxBaggageMembers = 180
	maxBaggageBytes   = 8192
)

// CleanBaggage combines the values of the header baggage, with which apps pass their own values along a
// trace. It drops members that are empty or not valid, and those beyond 180 members or 8192 bytes. The
// result is empty if no member remains.
func CleanBaggage(values []string) string {
	var kept []string
	size := 0
	for _, value := range values {
		for member := range strings.SplitSeq(value, ",") {
			member = strings.TrimSpace(strings.ReplaceAll(member, "\t", " ")) // gRPC cannot send a tab
			if len(kept) < maxBaggageMembers && size+len(member) <= maxBaggageBytes && validMember(member) {
				kept = append(kept, member)
				size += len(member) + len(",")
			}
		}
	}
	return strings.Join(kept, ",")
}

type baggageKey struct{}

// WithBaggage returns a context with the values of a request's header baggage, for code that does not see the request.
func WithBaggage(ctx context.Context, values []string) context.Context {
	if len(values) == 0 {
		return ctx
	}
	return context.WithValue(ctx, baggageKey{}, strings.Join(values, ","))
}

// Baggage reads what WithBaggage has added, or returns "".
func Baggage(ctx context.Context) string {
	values, _ := ctx.Value(baggageKey{}).(string)
	return values
}

func validMember(member string) bool {
	if member == "" || strings.ContainsFunc(member, func(r rune) bool { return r < ' ' || r > '~' }) {
		return false
	}
	return CheckBaggage([]string{member}) == nil
}

// CheckBaggage returns an error if the values of the header baggage are not valid, or have more than 64
// members.
func CheckBaggage(values []string) error {
	if len(values) == 0 {
		return nil
	}
	if _, err := baggage.Parse(strings.Join(values, ",")); err != nil {
		return apierror.New("ERR_BAGGAGE", http.StatusBadRequest, codes.InvalidArgument, "invalid baggage header: %w", err)
	}
	return nil
}
