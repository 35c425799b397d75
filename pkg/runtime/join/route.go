package join

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// Routes returns the route of package joinapi. API lists and middleware are meant for the app's calls, so they do not apply.
func (r *Registry) Routes() []httpapi.Route {
	return []httpapi.Route{{
		Methods: []string{http.MethodGet}, Path: joinapi.Path, Group: "metadata", ErrorCategory: "common", Version: "v1alpha1",
		Name: "Join", Handler: r.upgrade, AlwaysAllowed: true, NeedsToken: true, YieldsToApp: true,
	}}
}

func (r *Registry) upgrade(w http.ResponseWriter, req *http.Request) error {
	if !fromPortForward(req) {
		return apierror.New(string(joinapi.CodeForbidden), http.StatusForbidden, codes.PermissionDenied, `only the command line can use this route, through a port forward: use "dapr run --join"`)
	}
	app.SetUpgrade(w.Header(), joinapi.Upgrade)
	conn, err := httpapi.SwitchProtocols(w, req)
	if err != nil {
		return fmt.Errorf("%w: %w", http.ErrAbortHandler, err)
	}
	go r.respond(conn)
	return nil
}

// fromPortForward reports whether a request is the upgrade of a client on the pod's own loopback address. Proxies of
// service meshes use other addresses in 127.0.0.0/8.
//
// The sidecar can be made to call itself, by an output binding or by invoking a URL. Neither can write after the
// upgrade, except in the form of a body. Service invocation does not pass this upgrade on.
func fromPortForward(req *http.Request) bool {
	peer, _ := netip.ParseAddrPort(req.RemoteAddr) // the zero value is refused
	from := peer.Addr().Unmap()
	return (from == netip.AddrFrom4([4]byte{127, 0, 0, 1}) || from == netip.IPv6Loopback()) &&
		req.Proto == "HTTP/1.1" && req.Header.Get("Upgrade") == joinapi.Upgrade && req.ContentLength == 0 && req.Header["Origin"] == nil
}

// respond reads the request of a connection and responds to it. It returns at the end of the session, if that opens one.
func (r *Registry) respond(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(joinapi.Lease)) // if it fails, so does the read
	request, refusal := joinapi.ReadRequest(conn)
	var response joinapi.Answer
	switch {
	case refusal != nil:
	case request.List:
		response.Sessions = r.list()
	case request.End != nil:
		refusal = r.endOnPurpose(*request.End)
	default:
		var s *Session
		if s, refusal = r.admit(*request.Join); refusal == nil {
			r.run(s, conn)
			return
		}
	}
	response.Error = refusal
	_ = joinapi.WriteAnswer(conn, response) // the client has gone
}

// run welcomes a session, and returns after its end.
func (r *Registry) run(s *Session, conn net.Conn) {
	defer r.running.Done()
	s.log.Info(fmt.Sprintf("the session %s of %s has started", s.Name, s.info().Who()), "takeAll", s.hello.TakeAll, "isApp", s.isApp)
	if err := joinapi.WriteAnswer(conn, joinapi.Answer{Welcome: r.welcome(s)}); err != nil {
		s.end(err)
	} else {
		_ = conn.SetDeadline(time.Time{}) // if it fails, so does the session
		s.serve(conn, func() {
			if r.holder != nil {
				r.holder.changed(s)
			}
		})
	}
	r.remove(s)
	s.log.Info(fmt.Sprintf("the session %s of %s has ended: %v", s.Name, s.info().Who(), context.Cause(s.ctx)))
	s.close()
}

func (r *Registry) welcome(s *Session) *joinapi.Welcome {
	w := r.o.Describe()
	w.AppID, w.Holder, w.IsApp = r.o.AppID, r.holder != nil, s.isApp
	if s.isApp || s.hello.Protocol == "" {
		w.Warnings = nil // they are about what the session's breakpoints do to others
	} else if r.o.App.Port == 0 {
		w.Warnings = append(w.Warnings, r.o.AppID+" has no port in the cluster, so the local app gets calls, but no events and no jobs")
	}
	return &w
}
