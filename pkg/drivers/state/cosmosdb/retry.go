package cosmosdb

import (
	"context"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/azureclient"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

// watcher records the lost attempts of a write. It is a policy, because the client has two layers of retries, and
// azureclient.WatchRetries would see only the outer one. It is also the key of the write in a context.
type watcher struct{}

func watch(ctx context.Context) (context.Context, *driver.UnconfirmedWrite) {
	w := new(driver.UnconfirmedWrite)
	return context.WithValue(ctx, watcher{}, w), w
}

// Do implements policy.Policy. It also makes the connection of each request notice a silent server.
func (watcher) Do(r *policy.Request) (*http.Response, error) {
	response, err := r.WithContext(watchhttp.Context(r.Raw().Context())).Next()
	if w, ok := r.Raw().Context().Value(watcher{}).(*driver.UnconfirmedWrite); ok && azureclient.IsLost(response, err) {
		w.Lost(err)
	}
	return response, err
}
