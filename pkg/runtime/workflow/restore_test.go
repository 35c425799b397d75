package workflow

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/test/lockedbuffer"
)

func TestARestorationRepeatsOnlyWhatMaySucceed(t *testing.T) {
	var (
		mu    sync.Mutex
		calls = map[string]int{}
		log   lockedbuffer.Buffer
	)
	errBusy := errors.New("busy")
	call := func(name string) int {
		mu.Lock()
		defer mu.Unlock()
		calls[name]++
		return calls[name]
	}
	r := &restoration{
		log: slog.New(slog.NewTextHandler(&log, nil)),
		list: func(_ context.Context, q record.Query) (record.Page, error) {
			switch n := call("page" + q.Token); {
			case q.Token == "":
				return record.Page{Instances: []record.Summary{{ID: "sound"}, {ID: "purged"}, {ID: "slow"}}, Token: "2"}, nil
			case n == 1:
				return record.Page{}, errBusy
			}
			return record.Page{Instances: []record.Summary{{ID: "tampered"}}}, nil
		},
		recover: func(_ context.Context, id string) error {
			if call(id) < 3 && id == "slow" {
				return errBusy
			}
			return map[string]error{"purged": status.Error(codes.NotFound, "gone"), "tampered": status.Error(codes.FailedPrecondition, "forged")}[id]
		},
	}
	require.ErrorIs(t, r.attempt(t.Context()), errBusy)
	require.ErrorContains(t, r.attempt(t.Context()), "recover the workflow instance slow: busy")
	require.NoError(t, r.attempt(t.Context()))
	require.Equal(t, map[string]int{"page": 1, "page2": 2, "sound": 1, "purged": 1, "slow": 3, "tampered": 1}, calls)
	require.Equal(t, 1, strings.Count(log.String(), "instance="))
	require.Contains(t, log.String(), "instance=tampered error=")
}
