//go:build kubernetes

package kubernetes

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"time"
)

// customers place orders at the starter's app orders, and repeat none.
type customers struct {
	stop func()

	// mu guards placed and failures until stop has returned.
	mu               sync.Mutex
	placed, failures []string
}

// startCustomers gives the orders IDs that begin with a prefix. The last arguments are those of curl, with the URL.
func (c cluster) startCustomers(ctx context.Context, prefix string, target ...string) *customers {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	all := &customers{stop: func() {
		cancel()
		running.Wait()
	}}
	running.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			id := fmt.Sprint(prefix, "-", n)
			curl := c.curlOnNode(append([]string{"--fail-with-body", "--json", `{"id": "` + id + `", "item": "hat", "total": 20}`}, target...)...)
			out, err := exec.Command(curl[0], curl[1:]...).CombinedOutput()
			all.note(id, out, err)
			time.Sleep(300 * time.Millisecond)
		}
	})
	return all
}

func (all *customers) note(id string, response []byte, err error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if err != nil {
		all.failures = append(all.failures, fmt.Sprintf("%s %s: %s", time.Now().Format(time.TimeOnly), id, response))
	} else {
		all.placed = append(all.placed, id)
	}
}

// acknowledged returns the orders that have been accepted so far, and the failures of the others.
func (all *customers) acknowledged() (placed, failures []string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.placed, all.failures
}

// curlOnNode returns the command line that sends a request from the first node.
func (c cluster) curlOnNode(args ...string) []string {
	return append([]string{filepath.Join(c.dir, "in-node"), "curl", "--silent", "--show-error", "--max-time", "60", "--noproxy", "*"}, args...)
}
