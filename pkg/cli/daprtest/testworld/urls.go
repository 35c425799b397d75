package testworld

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// isURL reports whether a value of --real names a server, and not a resource.
func isURL(name string) bool { return strings.Contains(name, "://") }

// allowURLs lets the apps invoke the servers that --real names.
func (e *environment) allowURLs(res *resources) error {
	var servers []string
	for _, name := range e.opts.Real {
		if !isURL(name) {
			continue
		}
		server, err := testapi.ServerOf(name)
		if err != nil {
			return fmt.Errorf("--real: %w", err)
		}
		servers = append(servers, server)
	}
	res.otherReal = append(res.otherReal, servers...)
	return e.testMode.AllowServers(servers)
}

// urlInterval is the time between two looks at the servers that apps have tried to invoke by URL.
const urlInterval = 250 * time.Millisecond

// urlWatch warns about each server that an app may not invoke by its URL, because the app may hide the error. No file
// names these servers before the run.
type urlWatch struct {
	stop     context.CancelFunc
	watching sync.WaitGroup
}

func watchURLs(testMode *testapi.World, warn func(format string, args ...any)) *urlWatch {
	ctx, stop := context.WithCancel(context.Background())
	u := &urlWatch{stop: stop}
	u.watching.Go(func() {
		seen := make(map[[2]string]bool)
		for {
			stopped := !backoff.Sleep(ctx, urlInterval)
			for _, call := range testMode.RefusedURLs() {
				if !seen[call] {
					seen[call] = true
					warn("the app %s: %v", call[0], testapi.RefusalOf(call[1]))
				}
			}
			if stopped {
				return
			}
		}
	})
	return u
}

// Close implements io.Closer. It prints the last warnings.
func (u *urlWatch) Close() error {
	u.stop()
	u.watching.Wait()
	return nil
}

// refusedURLs returns the part of a report about the servers that apps could not invoke by URL, if there are any.
func refusedURLs(testMode *testapi.World) []Section {
	var lines []string
	for _, call := range testMode.RefusedURLs() {
		lines = append(lines, call[1]+", by the app "+call[0])
	}
	if lines == nil {
		return nil
	}
	return []Section{{"Servers that were not called, because --real does not name them", lines}}
}
