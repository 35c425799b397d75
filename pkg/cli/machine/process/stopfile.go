package process

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// stopFileInterval is the time between two looks at a stop file.
const stopFileInterval = 200 * time.Millisecond

// WatchStopFile creates an empty instances.StopFile. asked ends with ctx, or after AskByFile. Call done at the end.
func WatchStopFile(ctx context.Context, path string) (asked context.Context, done func()) {
	if os.WriteFile(path, nil, 0o600) != nil {
		return ctx, func() {} // "dapr stop" then asks the sidecar
	}
	asked, ask := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for asked.Err() == nil {
			backoff.Sleep(asked, backoff.Aligned(stopFileInterval))
			if info, err := os.Stat(path); err == nil && info.Size() > 0 {
				ask()
			}
		}
	})
	return asked, func() {
		ask()
		watching.Wait()
	}
}

// AskByFile asks the CLI that watches a stop file to end the app. It fails if there is no such file.
func AskByFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString("stop\n")
	return errors.Join(err, f.Close())
}
