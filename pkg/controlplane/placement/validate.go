package placement

import (
	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/security"
)

// validate checks the report of a sidecar. caller is the identity in its certificate, or nil
// without TLS.
func validate(h *placementv1.Host, caller *security.ID) error {
	switch {
	case h.GetId() == "":
		return status.Error(codes.InvalidArgument, "the report has no id: set it to the app id")
	case h.GetNamespace() == "":
		return status.Errorf(codes.InvalidArgument, "the report of app %q has no namespace", h.GetId())
	case caller != nil && caller.AppID != h.GetId():
		return status.Errorf(codes.PermissionDenied, "the certificate is for app %q, but the report is for app %q", caller.AppID, h.GetId())
	case caller != nil && caller.Namespace != h.GetNamespace():
		return status.Errorf(codes.PermissionDenied, "the certificate is for namespace %q, but the report is for namespace %q", caller.Namespace, h.GetNamespace())
	}
	for _, actorType := range h.GetEntities() {
		switch {
		case actorType == "":
			return status.Errorf(codes.InvalidArgument, "the report of app %q has an actor type with an empty name", h.GetId())
		case reservedactor.IsForeign(h.GetNamespace(), h.GetId(), actorType+"."): // with the dot, a type without a kind counts too
			return status.Errorf(codes.PermissionDenied, "entity %s is not allowed for app ID %s in namespace %s", actorType, h.GetId(), h.GetNamespace())
		}
	}
	return nil
}
