package scaling

import (
	"cmp"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const (
	defaultTargetWork = "10"
	defaultWakeBefore = "30s"
	maxTargetWork     = 1_000_000
	maxWakeBefore     = 24 * time.Hour
)

// A trigger is what a ScaledObject asks for.
type trigger struct {
	schedulerapi.DemandQuery
	targetWork int64
}

// triggerOf ignores the keys that it does not know, because KEDA sends its own too.
func triggerOf(ref *ScaledObjectRef) (trigger, error) {
	refuse := func(format string, args ...any) (trigger, error) {
		return trigger{}, status.Errorf(codes.InvalidArgument, format, args...)
	}
	metadata := ref.GetScalerMetadata()
	id := metadata["appID"]
	if !schedulerapi.IsName(ref.GetNamespace()) {
		return refuse("the namespace of the ScaledObject must have 1 to %d bytes", schedulerapi.MaxName)
	}
	if !schedulerapi.IsName(id) {
		return refuse("the trigger's metadata needs appID, with 1 to %d bytes: set it to the pod's dapr.io/app-id", schedulerapi.MaxName)
	}
	if err := security.CheckAppID(id); err != nil {
		return refuse("the trigger's appID %q %v", id, err)
	}
	targetWork, err := strconv.ParseInt(cmp.Or(metadata["targetWork"], defaultTargetWork), 10, 64)
	if err != nil || targetWork < 1 || targetWork > maxTargetWork {
		return refuse("the trigger's targetWork is %.40q: use a whole number from 1 to %d", metadata["targetWork"], maxTargetWork)
	}
	wakeBefore, err := schedule.ParseDuration(cmp.Or(metadata["wakeBefore"], defaultWakeBefore))
	if err != nil || wakeBefore < 0 || wakeBefore > maxWakeBefore {
		return refuse("the trigger's wakeBefore is %.40q: use a duration from 0s to 24h, such as %s", metadata["wakeBefore"], defaultWakeBefore)
	}
	return trigger{schedulerapi.DemandQuery{Namespace: ref.GetNamespace(), AppID: id, WakeBefore: wakeBefore}, targetWork}, nil
}
