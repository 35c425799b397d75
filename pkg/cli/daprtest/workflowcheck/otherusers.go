package workflowcheck

import (
	"fmt"
	"net"
	"os"
	"sync"

	"github.com/hyperdapr/dapr/pkg/network/sameuser"
)

// maxRefusals is the number of refused connections that ends the wait for a worker. SDKs retry within seconds, and a
// single connection may be a port scan.
const maxRefusals = 3

// otherUsers keeps other users away from the app's data, and notices when the command itself runs as one, as a
// container often does. The zero value is ready to use.
type otherUsers struct {
	mu sync.Mutex
	// refusals counts the connections since the last call of watch, and user has opened the last one.
	refusals, user int
	tooMany        chan struct{}
}

// refuse returns l without the connections of other users.
func (o *otherUsers) refuse(l net.Listener) net.Listener {
	count := func(user int) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.refusals++
		o.user = user
		if o.refusals == maxRefusals && o.tooMany != nil {
			close(o.tooMany)
		}
	}
	return sameuser.Guard{Refused: count}.Listener(l)
}

// watch begins a new count, and returns a channel that is closed after maxRefusals.
func (o *otherUsers) watch() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.refusals = 0
	o.tooMany = make(chan struct{})
	return o.tooMany
}

// explain adds the refusals, if there were any, to the error of a command that has connected no worker.
func (o *otherUsers) explain(err error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.refusals == 0 {
		return err
	}
	return fmt.Errorf("%w. The check has refused connections of the user ID %d, because a worker gets your workflows' data. "+
		"Run the code with your own user ID: give a container --user %d, or --user 0 if its engine is rootless", err, o.user, os.Getuid())
}
