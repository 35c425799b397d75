package runner

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

const (
	// portCheckVariable is false if the user knows that the app's port always leads to the app.
	portCheckVariable = "DAPR_APP_PORT_CHECK"
	// holderInterval is the pause between two requests to a portHolder, and holderTimeout limits each.
	holderInterval = 500 * time.Millisecond
	holderTimeout  = 2 * time.Second
	// firstHolderTimeout limits the request before the app starts. A development server may compile a page for it.
	firstHolderTimeout = 20 * time.Second
)

// portHolder is another program that listened on the app's port before the app started. An unrelated server would
// consume the app's events and jobs, but a proxy in front of the app must get them. The difference is that a proxy
// responds differently once the app runs. The app's own sockets would not show it: the app may run in a container, or
// listen for a debugger.
type portHolder struct {
	withoutApp portResponse
	lastAsked  time.Time
}

// portResponse has the parts of a response that stay the same as long as the same server sends it. It is zero if the
// server is unavailable.
type portResponse struct {
	address, server, contentType, grpcStatus string
	status                                   int
}

func (o *RunOptions) guardsPort() bool {
	check, err := strconv.ParseBool(environ.Get(o.Env, portCheckVariable))
	turnedOff := err == nil && !check
	return !turnedOff && o.AppPort != 0 && len(o.Command) > 0
}

// appOwner returns the ID of this process if the app cannot have actors from an earlier run, because an app that already
// listens gets no calls. It returns "" for a fixed internal port, with which the user declares all runs to be one replica.
func (o *RunOptions) appOwner() string {
	if !o.guardsPort() || o.InternalGRPCPort > 0 {
		return ""
	}
	return strconv.Itoa(os.Getpid())
}

// guardPort makes the sidecar treat the app's port as closed if another program listens on it. The app must not be running.
func (r *run) guardPort(ctx context.Context) error {
	if !r.guardsPort() {
		return nil
	}
	if r.listeningAddress() == "" {
		r.releasePort()
		return nil
	}
	file := r.supervisor.TakenPortFile()
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
		return fmt.Errorf("tell the sidecar that another program has port %d: %w", r.AppPort, err)
	}
	by := "another program"
	if name, pid, known := freeport.Owner(r.AppPort); known {
		by = fmt.Sprintf("%s (pid %d)", name, pid)
	}
	r.warn(fmt.Sprintf("%s already listens on port %d, the port of the app: stop it, or choose another port with %s. "+
		"It gets no calls, events or jobs unless the app responds through it. %s=false turns this check off", by, r.AppPort, r.option("app-port"), portCheckVariable))
	r.holder.Store(&portHolder{withoutApp: r.askPort(ctx, firstHolderTimeout)})
	return nil
}

func (r *run) portIsTaken() bool { return r.holder.Load() != nil }

// checkHolder releases a taken port once it is free or leads to the app.
func (r *run) checkHolder(ctx context.Context) {
	holder := r.holder.Load()
	if r.listeningAddress() == "" {
		r.releasePort()
		return
	}
	if time.Since(holder.lastAsked) < holderInterval {
		return
	}
	response := r.askPort(ctx, holderTimeout)
	holder.lastAsked = time.Now()
	differs := response != portResponse{} && response != holder.withoutApp
	if differs || r.appOwnsPort() {
		r.say(r.Report.Info, "%sThe app responds on port %d", r.label, r.AppPort)
		r.releasePort()
	}
}

// appOwnsPort reports whether the app has replaced the holder, which may have been an earlier copy with the same responses.
func (r *run) appOwnsPort() bool {
	_, pid, known := freeport.Owner(r.AppPort)
	return known && slices.Contains(r.appProcesses(), pid)
}

func (r *run) releasePort() {
	if r.holder.Swap(nil) == nil {
		return
	}
	if err := os.Remove(r.supervisor.TakenPortFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.warn("the app gets no calls, events or jobs until you delete a file: " + err.Error())
	}
}

// listeningAddress returns the address to which the sidecar would connect, or "" if the app's port is closed.
func (o *RunOptions) listeningAddress() string {
	for _, address := range appAddresses(o) {
		if freeport.Answers(address) {
			return address
		}
	}
	return ""
}

// askPort asks the server on the app's port for its subscriptions, which has no effect. It sends no app token, because
// the server may not be the app.
func (o *RunOptions) askPort(ctx context.Context, timeout time.Duration) portResponse {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	address := o.listeningAddress()
	if address == "" {
		return portResponse{}
	}
	req, err := o.subscriptionsRequest(ctx, address)
	if err != nil {
		return portResponse{}
	}
	transport := &http.Transport{
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // the sidecar does not verify its app either
		TLSHandshakeTimeout: timeout,
		DisableKeepAlives:   true,
		Protocols:           new(http.Protocols),
	}
	transport.Protocols.SetHTTP1(strings.HasPrefix(o.AppProtocol, "http"))
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(!transport.Protocols.HTTP1())
	res, err := transport.RoundTrip(req)
	if err != nil {
		return portResponse{}
	}
	defer res.Body.Close()
	grpcStatus := res.Header.Get("Grpc-Status") // an error has it in the header
	unavailable := []int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	if slices.Contains(unavailable, res.StatusCode) || grpcStatus == strconv.Itoa(int(codes.Unavailable)) {
		return portResponse{}
	}
	return portResponse{
		address: address, server: res.Header.Get("Server"), contentType: res.Header.Get("Content-Type"), grpcStatus: grpcStatus, status: res.StatusCode,
	}
}

func (o *RunOptions) subscriptionsRequest(ctx context.Context, address string) (*http.Request, error) {
	base := "http://" + address
	if o.AppSSL || o.AppProtocol == "https" || o.AppProtocol == "grpcs" {
		base = "https://" + address
	}
	if !strings.HasPrefix(o.AppProtocol, "grpc") {
		return http.NewRequestWithContext(ctx, http.MethodGet, base+"/dapr/subscribe", http.NoBody)
	}
	emptyMessage := bytes.NewReader(make([]byte, 5)) // the flag for compression and the length
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, base+runtimev1.AppCallback_ListTopicSubscriptions_FullMethodName, emptyMessage)
	if err == nil {
		req.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	}
	return req, err
}
