package runner

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

const (
	// portInterval is the time between two checks of the app's port.
	portInterval = 100 * time.Millisecond
	// portWarning is the time after which an app that listens on another port gets a warning.
	portWarning = 5 * time.Second
	// listenTime replaces portWarning for an app that listens on no port at all. It may be loading. A build gets more time.
	listenTime = 2 * time.Minute
	// activityInterval is the time between two checks whether an app that does not listen yet is busy.
	activityInterval = 2 * time.Second
)

// appPort checks whether the app listens on its port.
type appPort struct {
	addresses []string
	port      int
	option    func(flag string) string // names options in warnings
	isolation Isolation
	// started is when the app was started. checked is that time too, or when its other ports were last listed.
	started, checked time.Time
	// activity follows the app's processes, and sampled is when it last did.
	activity process.Activity
	sampled  time.Time
	// slow says that becomesSlow has returned true.
	slow bool
	// open is the result of the last check.
	open bool
	// warnedOfNone and warnedOfOther say that the warning about no port, or about another one, was given.
	warnedOfNone, warnedOfOther bool
}

// appAddresses returns the addresses at which the sidecar calls the app. An app that listens on
// "localhost" may listen only on IPv6.
func appAddresses(o *RunOptions) []string {
	const loopback = "127.0.0.1"
	host, port := cmp.Or(strings.Trim(o.AppChannelAddress, "[]"), loopback), strconv.Itoa(o.AppPort)
	all := []string{net.JoinHostPort(host, port)}
	if host == loopback {
		all = append(all, net.JoinHostPort("::1", port))
	}
	return all
}

func (p *appPort) accepts() bool { return slices.ContainsFunc(p.addresses, freeport.Answers) }

func newAppPort(o *RunOptions) *appPort {
	now := time.Now()
	return &appPort{addresses: appAddresses(o), port: o.AppPort, option: o.option, isolation: o.Isolation, started: now, checked: now, sampled: now}
}

// becomesSlow returns true once, when the user has waited for some seconds without a warning that says why.
func (p *appPort) becomesSlow() bool {
	if p.slow || p.open || p.warnedOfNone || p.isolation.Session != nil {
		return false
	}
	p.slow = time.Since(p.started) >= portWarning
	return p.slow
}

// builds reports every activityInterval whether the app's processes are busy, as those of "go run" are while it compiles.
// An app that has opened another port is past its build.
func (p *appPort) builds(members func() []int) bool {
	if p.warnedOfOther || p.warnedOfNone || time.Since(p.sampled) < activityInterval {
		return false
	}
	p.sampled = time.Now()
	return p.activity.IsBusy(members())
}

// listens reports whether the app has listened for two checks in a row. The first check may
// come before the app has printed that it listens.
func (p *appPort) listens() bool {
	before := p.open
	p.open = p.accepts()
	return before && p.open
}

// appURL returns the address at which a user can call the app, or "" if it has no port.
func (o *RunOptions) appURL() string {
	if o.AppPort <= 0 {
		return ""
	}
	addresses := appAddresses(o)
	address := addresses[0]
	if len(addresses) > 1 { // the app may listen on either
		address = "localhost:" + strconv.Itoa(o.AppPort)
	}
	switch {
	case strings.HasPrefix(o.AppProtocol, "grpc"):
		return address + " (gRPC)"
	case o.AppProtocol == "https", o.AppSSL:
		return "https://" + address
	}
	return "http://" + address
}

// healthy reports whether an app that listens on its port passes its health check. Only HTTP health
// checks are made here.
func (r *run) healthy(ctx context.Context) bool {
	if !r.Sidecar.IsOn(sidecaroption.AppHealthCheck) || r.AppPort == 0 || r.AppProtocol != "http" {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	path := "/" + strings.TrimPrefix(cmp.Or(r.Sidecar[sidecaroption.AppHealthPath], "/healthz"), "/")
	return slices.ContainsFunc(appAddresses(&r.RunOptions), func(address string) bool {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, http.NoBody)
		if err != nil {
			return false
		}
		res, err := sidecarapi.HTTPClient("tcp", address).Do(req)
		if err != nil {
			return false
		}
		defer res.Body.Close()
		return res.StatusCode < 300
	})
}

// warning explains after a while why the app cannot be called, and again if it then opens another port. members
// returns the processes of the app. inTime says that its history still counts it as starting.
func (p *appPort) warning(members func() []int, inTime bool) string {
	if p.warnedOfOther || p.open || time.Since(p.checked) < portWarning {
		return ""
	}
	p.checked = time.Now()
	ports := freeport.PortsOf(members())
	nothingToSay := len(ports) == 0 && (p.warnedOfNone || inTime || time.Since(p.started) < listenTime)
	if nothingToSay || p.accepts() {
		return ""
	}
	mistaken := slices.Contains(ports, p.isolation.FormerPort) || slices.Contains(ports, p.port)
	if p.isolation.Session != nil && !mistaken { // the caller has its own timeout
		return ""
	}
	p.warnedOfNone = true
	p.warnedOfOther = len(ports) > 0
	text := fmt.Sprintf("The app does not listen on port %d yet", p.port)
	switch {
	case slices.Contains(ports, p.port):
		return fmt.Sprintf("The app listens on port %d, but not on the address %s: change it, or use %s", p.port, p.addresses[0], p.option("app-channel-address"))
	case len(ports) > 0:
		var list []string
		for _, port := range ports {
			list = append(list, strconv.Itoa(port))
		}
		text += "; it listens on " + strings.Join(list, ", ") + ". " + cmp.Or(p.isolation.PortAdvice, "If that is right, use "+p.option("app-port")+" "+list[0])
	default:
		text += ". If it never listens, remove " + p.option("app-port")
	}
	return text
}
