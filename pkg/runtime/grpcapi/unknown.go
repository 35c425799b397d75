package grpcapi

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// unknownField is the number of a request's field.
type unknownField protowire.Number

// String implements fmt.Stringer.
func (f unknownField) String() string {
	return fmt.Sprintf("the field number %d is unknown, and is ignored: the SDK may be newer than the sidecar", int(f))
}

// checkFields applies the method's own check. Without one, it logs a field of a request to the Dapr service that no
// supported version of Dapr has. It then skips nested messages, because visiting them would slow down every call.
func (s *Server) checkFields(method string, req any) error {
	m, ok := req.(proto.Message)
	if !ok {
		return nil
	}
	if check := s.methods[method].check; check != nil {
		return check(m)
	}
	if strings.HasPrefix(method, prefix) {
		if number := proto119.Undeclared(m); number != 0 {
			s.ignored.Warn(method, unknownField(number))
		}
	}
	return nil
}
