// Package join is the laptop's side of dapr run --join. It keeps a session
// open on every sidecar of an app in a cluster, passes what they send to the
// local app, and serves the local app the Dapr API of those sidecars.
//
// The package knows nothing of Kubernetes: it reaches the app through a Target.
package join

import (
	"context"
	"errors"
	"net"
)

// A Target is the app in the cluster that a session joins. Its errors are
// shown to the user as they are, so they name the cause and the fix.
//
// A session calls Prepare first. It then calls Follow once, Dial from many
// goroutines, and Close last.
type Target interface {
	// Prepare checks that the user may join the app, and creates a holder if
	// the app is not deployed: a sidecar whose app is the session. It need
	// not wait until a sidecar runs.
	//
	// An error of the first call ends the session. Prepare is called again,
	// beside Follow and Dial, every few seconds while the session is open on
	// no sidecar, so that it can replace a holder that has exited. An error
	// of such a call ends the session only if it wraps ErrPermanent.
	Prepare(ctx context.Context) (App, error)

	// Follow calls update with all sidecars of the app that run, ready or
	// not: once at the start, and again after every change. The calls do not
	// overlap, update does not block, and it owns the slice.
	//
	// Follow outlasts a lost network. It returns nil when ctx ends; any error
	// ends the session.
	Follow(ctx context.Context, update func([]Sidecar)) error

	// Dial connects to a port of a sidecar, which sees a loopback peer. ctx
	// limits only the dialing. Nothing has been sent if Dial fails, and the
	// session tries again unless the error wraps ErrPermanent.
	//
	// The connection need not support deadlines. Close must interrupt Read
	// and Write, and must not block. A connection may hang when the network
	// is lost; the session detects that and calls Reset.
	Dial(ctx context.Context, sidecar Sidecar, port int) (net.Conn, error)

	// Reset says that the connections to a sidecar are broken or no longer
	// needed. The target closes what they share, such as a port forward, so
	// that the next Dial starts afresh. Reset does not block.
	Reset(sidecar Sidecar)

	// Close removes what Prepare has created, unless other sessions still use
	// it. It is called after the session has left all sidecars, and also if
	// Prepare has failed.
	Close(ctx context.Context) error
}

// ErrPermanent marks an error of a Target that trying again cannot fix, such
// as a missing right. Permanent adds the mark.
var ErrPermanent = errors.New("permanent error")

// Permanent returns an error with the text of err that wraps both err and
// ErrPermanent.
func Permanent(err error) error { return permanentError{err} }

type permanentError struct{ error }

func (e permanentError) Unwrap() []error { return []error{e.error, ErrPermanent} }

// App describes the app that a session joins.
type App struct {
	// Cluster is the name by which the user knows the cluster.
	Cluster   string
	Namespace string
	// Deployed is false if the app's sidecar is a holder.
	Deployed bool
	// APIToken is the token that the sidecars demand, and AppToken the one
	// that they send to the app. Each is empty if there is none.
	APIToken, AppToken string
}

// Sidecar is one running sidecar of the app.
type Sidecar struct {
	// Name is the name of the pod, and ID tells it from an earlier pod of that
	// name. The session identifies a sidecar by both.
	Name, ID string
	// HTTPPort and GRPCPort are the ports of the Dapr API.
	HTTPPort, GRPCPort int
	// Terminating is true once the pod has been told to stop. The session
	// stays open on such a sidecar, but sends its requests to another one.
	Terminating bool
	// Refusal, if not nil, says why the target knows that this sidecar cannot
	// be joined, for example because it started before the namespace opted
	// in. The session does not dial it, and shows the error.
	Refusal error
}
