package storemove

import (
	"context"
	"encoding/json"
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// backupRoutes lend the sidecar's certificate to the program in the pod of a project's backup. Other sidecars have none.
func (t *Transfer) backupRoutes() (routes []httpapi.Route) {
	if t.app.ID != backupapi.AppID {
		return nil
	}
	for _, method := range backupapi.SchedulerMethods() {
		passOn := func(ctx context.Context, call json.RawMessage) (json.RawMessage, error) {
			if t.app.Scheduler == nil {
				return nil, apierror.New("ERR_STATE_TRANSFER", http.StatusNotImplemented, codes.Unimplemented, "%s", t.app.WhyNoScheduler)
			}
			return schedulerapi.Call[json.RawMessage](ctx, t.app.Scheduler.Retrying(), method, call)
		}
		routes = append(routes, transferRoute("CallScheduler", backupapi.SchedulerPath+string(method), withJSON(passOn)))
	}
	return routes
}
