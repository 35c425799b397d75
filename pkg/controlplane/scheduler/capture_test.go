package scheduler_test

import (
	"context"
	"errors"
	"testing"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func TestACaptureHasEachJobThatHasExistedDuringIt(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	add := func(namespace, name string) schedulerapi.Key {
		key := schedulerapi.Key{Namespace: namespace, AppID: "shop", Name: name}
		require.NoError(t, w.trySchedule(key, &pb.Job{DueTime: new("1h")}, false))
		return key
	}
	remove := func(keys ...schedulerapi.Key) {
		_, err := w.Admin().Delete(t.Context(), schedulerapi.DeleteRequest{Keys: keys})
		require.NoError(t, err)
	}
	call := backupapi.CaptureCall{ID: "first", ListCall: stateapi.ListCall{Owner: shopWith("")}}
	do := func(method schedulerapi.Method) error {
		_, err := tryEntries[struct{}](w, method, call)
		return err
	}

	remove(add("default", "ended-before"))
	before := add("default", "before")
	require.NoError(t, do(backupapi.BeginCapture))
	remove(before, add("default", "during"))
	add("other", "foreign")
	require.Equal(t, codes.FailedPrecondition, status.Code(do(backupapi.ListCapture)), "the capture has not ended")
	require.NoError(t, do(backupapi.EndCapture))
	add("default", "after")

	page, err := tryEntries[stateapi.EntriesPage](w, backupapi.ListCapture, call)
	require.NoError(t, err)
	var names []string
	for _, e := range page.Entries {
		names = append(names, e.Key.Name)
	}
	require.Equal(t, []string{"before", "during"}, names)

	call.ID = "another"
	require.Equal(t, codes.FailedPrecondition, status.Code(do(backupapi.ListCapture)))
}

func TestOnlyTheBackupOfANamespaceActsForItsApps(t *testing.T) {
	for caller, want := range map[schedulerapi.ScopedApp]codes.Code{
		{Namespace: "default", AppID: backupapi.AppID}: codes.OK,
		{Namespace: "other", AppID: backupapi.AppID}:   codes.PermissionDenied,
		{Namespace: "default", AppID: "billing"}:       codes.PermissionDenied,
	} {
		w := start(t, newStore(), scheduler.Options{Authorize: func(_ context.Context, namespace, appID string) error {
			if namespace != caller.Namespace || appID != caller.AppID {
				return errors.New("another certificate")
			}
			return nil
		}})
		call := backupapi.CaptureCall{ListCall: stateapi.ListCall{Owner: shopWith("")}}
		for _, method := range []schedulerapi.Method{backupapi.BeginCapture, backupapi.EndCapture, backupapi.ListCapture, schedulerapi.EntriesList} {
			_, err := tryEntries[struct{}](w, method, call)
			require.Equal(t, want, status.Code(err), "%s by %v", method, caller)
		}
	}
}
