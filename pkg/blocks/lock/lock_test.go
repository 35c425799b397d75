package lock_test

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	contrib "github.com/dapr/components-contrib/lock"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/lock"
	"github.com/hyperdapr/dapr/pkg/drivers/lock/redis"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func init() {
	lock.Drivers.Register("lock.redis", func(l *slog.Logger) contrib.Store { return redis.New(telemetry.ForDriver(l)) })
}

func newBlock() *lock.Block {
	return lock.New(lock.Options{AppID: "shop", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("shop")})
}

func open(t *testing.T, b *lock.Block, server *miniredis.Miniredis, keyPrefix string) error {
	t.Helper()
	return b.Components().Open(t.Context(), component.Spec{
		Name: "locks", Type: "lock.redis", Version: "v1", Metadata: map[string]string{"redisHost": server.Addr(), "keyPrefix": keyPrefix},
	})
}

func TestOneOwnerAtATime(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	b := newBlock()
	require.NoError(t, open(t, b, server, ""))
	take := func(owner string) bool {
		ok, err := b.TryLock(t.Context(), "locks", "till", owner, 10)
		require.NoError(t, err)
		return ok
	}
	release := func(owner string) contrib.Status {
		status, err := b.Unlock(t.Context(), "locks", "till", owner)
		require.NoError(t, err)
		return status
	}
	require.Equal(t, contrib.LockDoesNotExist, release("ann"))
	require.True(t, take("ann"))
	require.False(t, take("bob"))
	require.False(t, take("ann"), "the same owner cannot take it twice")
	require.Equal(t, contrib.LockBelongsToOthers, release("bob"))
	require.Equal(t, contrib.Success, release("ann"))
	require.True(t, take("bob"))
	server.FastForward(10 * time.Second)
	require.True(t, take("ann"), "the lock has expired")
}

// Sidecars of Dapr and these sidecars must use the same names, so that they share their locks.
//
// Settings of lock.redis: keyPrefix.
func TestNamesInTheStore(t *testing.T) {
	t.Parallel()
	for strategy, want := range map[string]string{
		"": "lock||shop||till", "appid": "lock||shop||till", "name": "lock||locks||till", "none": "lock||till", "all": "lock||all||till",
	} {
		server := miniredis.RunT(t)
		b := newBlock()
		require.NoError(t, open(t, b, server, strategy))
		_, err := b.TryLock(t.Context(), "locks", "till", "ann", 10)
		require.NoError(t, err)
		require.Equal(t, []string{want}, server.Keys(), strategy)
	}
	require.ErrorContains(t, open(t, newBlock(), miniredis.RunT(t), "a||b"), `keyPrefix "a||b" must not contain "||"`)
}

func TestEveryFormOfTheBody(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	b := newBlock()
	require.NoError(t, open(t, b, server, ""))
	api := httpapi.New(httpapi.Options{Routes: b.Routes()})
	post := func(operation, body string) string {
		w := httptest.NewRecorder()
		api.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1.0-alpha1/"+operation+"/locks", strings.NewReader(body)))
		return w.Body.String()
	}
	const names = `{"resourceId":"till","lockOwner":"ann","expiryInSeconds":`
	for _, body := range []string{
		names + `60}`, names + `"60"}`, names + `60.0}`, names + `6e1}`,
		`{"resource_id":"till","lock_owner":"ann","expiry_in_seconds":60}`, `{"ResourceId":"till","LockOwner":"ann","ExpiryInSeconds":60}`,
	} {
		require.JSONEq(t, `{"success":true}`, post("lock", body), body)
		require.Equal(t, time.Minute, server.TTL("lock||shop||till"), body)
		require.JSONEq(t, `{"status":0}`, post("unlock", body), body)
	}
	for _, expiry := range []string{`1.5`, `"soon"`, `99999999999`, `[]`} {
		require.Contains(t, post("lock", names+expiry+"}"), "want a whole number from 1 to 2147483647")
		require.JSONEq(t, `{"status":1}`, post("unlock", names+expiry+"}"), "an unlock has no expiry")
	}
	require.Contains(t, post("lock", names+"null}"), "ExpiryInSeconds is not positive")
}

func TestErrors(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	b := newBlock()
	require.NoError(t, open(t, b, server, ""))
	b.Components().NotOpen("late", errors.New("starting"))
	for _, tt := range []struct {
		block                  *lock.Block
		store, resource, owner string
		seconds                int32
		want                   apierror.Error
	}{
		{newBlock(), "locks", "", "", 0, apierror.Error{Code: "ERR_LOCK_STORE_NOT_CONFIGURED", HTTP: http.StatusInternalServerError, GRPC: codes.FailedPrecondition, Message: "lock store is not configured"}},
		{b, "late", "till", "ann", 1, apierror.Error{Code: "ERR_LOCK_STORE_NOT_CONFIGURED", HTTP: http.StatusInternalServerError, GRPC: codes.FailedPrecondition, Message: "lock store late is declared but not ready: starting"}},
		{b, "other", "till", "ann", 1, apierror.Error{Code: "ERR_LOCK_STORE_NOT_FOUND", HTTP: http.StatusBadRequest, GRPC: codes.InvalidArgument, Message: "lock store other not found"}},
		{b, "other", "", "ann", 1, apierror.Error{Code: "ERR_MALFORMED_REQUEST", HTTP: http.StatusBadRequest, GRPC: codes.InvalidArgument, Message: "ResourceId is empty in lock store other"}},
		{b, "locks", "till", "", 1, apierror.Error{Code: "ERR_MALFORMED_REQUEST", HTTP: http.StatusBadRequest, GRPC: codes.InvalidArgument, Message: "LockOwner is empty in lock store locks"}},
		{b, "locks", "", "", 0, apierror.Error{Code: "ERR_MALFORMED_REQUEST", HTTP: http.StatusBadRequest, GRPC: codes.InvalidArgument, Message: "ExpiryInSeconds is not positive in lock store locks"}},
		{b, "locks", "a||b", "ann", 1, apierror.Error{Code: "ERR_MALFORMED_REQUEST", HTTP: http.StatusBadRequest, GRPC: codes.InvalidArgument, Message: `ResourceId "a||b" contains "||" in lock store locks`}},
	} {
		_, err := tt.block.TryLock(t.Context(), tt.store, tt.resource, tt.owner, tt.seconds)
		require.Equal(t, &tt.want, withoutCause(t, err))
	}
	require.NoError(t, b.Components().Close(t.Context(), "locks"), "no call has kept the store")

	require.NoError(t, open(t, b, server, ""))
	server.SetError("LOADING the data")
	_, err := b.TryLock(t.Context(), "locks", "till", "ann", 1)
	require.ErrorContains(t, err, "failed to try acquiring lock: LOADING")
	_, err = b.Unlock(t.Context(), "locks", "till", "ann")
	require.ErrorContains(t, err, "failed to release lock: LOADING")
}

func withoutCause(t *testing.T, err error) *apierror.Error {
	t.Helper()
	var e *apierror.Error
	require.ErrorAs(t, err, &e)
	return &apierror.Error{Code: e.Code, HTTP: e.HTTP, GRPC: e.GRPC, Message: e.Message}
}
