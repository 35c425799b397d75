package process

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// WatchRestartFile creates an empty instances.RestartFile, and delivers the numbers of requests until done is called.
// Each request adds a byte, so the size is the number of the last one. A number also stands for all lower ones.
func WatchRestartFile(path string) (requests <-chan int64, done func()) {
	if os.WriteFile(path, nil, 0o600) != nil {
		return nil, func() {} // "dapr restart" then fails
	}
	numbers, over := make(chan int64), make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		var seen int64
		var waiting chan<- int64 // nil while there is nothing to deliver
		for {
			select {
			case <-time.After(backoff.Aligned(stopFileInterval)):
				if info, err := os.Stat(path); err == nil && info.Size() > seen {
					seen, waiting = info.Size(), numbers
				}
			case waiting <- seen:
				waiting = nil
			case <-over:
				return
			}
		}
	})
	return numbers, func() {
		close(over)
		watching.Wait()
	}
}

// AskForRestart adds a request to a restart file, and returns its number. It fails if there is no such file.
func AskForRestart(path string) (number int64, err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return 0, err
	}
	if _, err = f.WriteString("\n"); err == nil {
		number, err = f.Seek(0, io.SeekCurrent)
	}
	return number, errors.Join(err, f.Close())
}
