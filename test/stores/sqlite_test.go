package stores

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// sqlite has the same options as the store that dapr init creates.
func sqlite(file string) component.Spec {
	return spec("state.sqlite", "v1", map[string]string{
		"connectionString": "file:" + file + "?_pragma=synchronous(NORMAL)",
		"busyTimeout":      "10s",
		"cleanupInterval":  "1h",
	})
}

func TestSQLite(t *testing.T) {
	t.Parallel()
	s := sqlite(filepath.Join(t.TempDir(), "state.db"))
	statetest.Run(t, s)
	statetest.RunDurable(t, s)
	runWorkflows(t, s)
}

const (
	sharedFile   = "TEST_SQLITE_FILE"   // if set, the test process only writes to this file
	sharedWriter = "TEST_SQLITE_WRITER" // the number of the process

	writers        = 5
	callersEach    = 8
	writesEach     = 50 // of each caller
	sharedCounter  = "counter"
	incrementsEach = 20 // of each writer
)

// TestSQLiteSharedByProcesses starts several processes that write to the same new file,
// as the sidecars on one machine do. No write may fail or be lost.
func TestSQLiteSharedByProcesses(t *testing.T) {
	if file := os.Getenv(sharedFile); file != "" {
		writeShared(t, file, os.Getenv(sharedWriter))
		return
	}
	file := filepath.Join(t.TempDir(), "state.db")
	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			cmd := exec.Command(os.Args[0], "-test.run=^TestSQLiteSharedByProcesses$")
			cmd.Env = append(os.Environ(), sharedFile+"="+file, sharedWriter+"="+strconv.Itoa(i))
			if output, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("writer %d: %v\n%s", i, err, output)
			}
		})
	}
	wg.Wait()

	b := open(t, shared(file))
	for writer := range writers {
		for caller := range callersEach {
			for n := range writesEach {
				key := sharedKey(strconv.Itoa(writer), caller, n)
				item, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: key})
				require.NoError(t, err)
				require.Equal(t, strconv.Quote(key), string(item.Data))
			}
		}
	}
	item, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: sharedCounter})
	require.NoError(t, err)
	require.Equal(t, strconv.Itoa(writers*incrementsEach), string(item.Data))
}

func sharedKey(writer string, caller, n int) string {
	return fmt.Sprintf("%s-%d-%d", writer, caller, n)
}

func shared(file string) component.Spec {
	s := sqlite(file)
	s.Metadata["keyPrefix"] = "name"
	s.Metadata["busyTimeout"], s.Metadata["timeout"] = "1m", "1m" // a process can stand still while it has the lock
	return s
}

// writeShared runs in each process.
func writeShared(t *testing.T, file, writer string) {
	t.Helper()
	b := open(t, shared(file))
	var wg sync.WaitGroup
	for caller := range callersEach {
		wg.Go(func() {
			for n := range writesEach {
				key := sharedKey(writer, caller, n)
				err := b.Save(t.Context(), "statestore", []state.SaveRequest{{Key: key, Value: []byte(strconv.Quote(key)), JSON: true}})
				if err != nil {
					t.Errorf("save %s: %v", key, err)
				}
			}
		})
	}
	for done := 0; done < incrementsEach; {
		switch err := increment(t.Context(), b); {
		case err == nil:
			done++
		case !isConflict(err):
			t.Fatalf("increment: %v", err)
		}
	}
	wg.Wait()
}

// increment adds one to the shared counter. It returns a conflict if another process
// has changed the counter at the same time.
func increment(ctx context.Context, b *state.Block) error {
	item, err := b.Get(ctx, "statestore", state.GetRequest{Key: sharedCounter})
	if err != nil {
		return err
	}
	n := 0
	if len(item.Data) > 0 {
		if n, err = strconv.Atoi(string(item.Data)); err != nil {
			return err
		}
	}
	return b.Save(ctx, "statestore", []state.SaveRequest{{
		Key: sharedCounter, Value: []byte(strconv.Itoa(n + 1)), JSON: true,
		Condition: state.Condition{ETag: item.ETag, Concurrency: "first-write"},
	}})
}

func isConflict(err error) bool {
	var e *apierror.Error
	return errors.As(err, &e) && e.HTTP == http.StatusConflict
}
