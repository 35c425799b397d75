package source

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// maxMetrics is the limit for the metrics of one sidecar, in bytes.
const maxMetrics = 16 << 20

// Phase says whether the app of a replica runs.
type Phase int

// The phases.
const (
	Running Phase = iota
	// Exited is an app of this machine whose sidecar goes on. Replica.ExitCode has its code.
	Exited
	// PodNotRunning is a pod that has not started yet, or has failed.
	PodNotRunning
	// PodCompleted is a pod that has done its work, like that of a Job.
	PodCompleted
)

// Replica is one sidecar with its app. It has no secret, so all of it may be shown.
type Replica struct {
	AppID string
	// Name is the pod, the given address or, on this machine, the process id of the sidecar.
	Name    string
	Started time.Time
	// The ports are 0 if there are none, or if they are not known.
	AppPort, HTTPPort, GRPCPort, MetricsPort int
	Phase                                    Phase
	// ExitCode is set in the phase Exited.
	ExitCode int
	// History is zero unless "dapr run" has started it.
	History apps.History
	// PodUnready means that Kubernetes sends the pod no requests, although it runs.
	PodUnready bool
	// Exit is that of the app's container in a pod, while it is down or has just restarted. Otherwise it is zero.
	Exit kubernetes.Exit `json:"-"`
	// OfRunFile means that "dapr run -f" has started it.
	OfRunFile bool
	// OnlyAPI means that nothing but its HTTP API can be reached, so that it has no metrics.
	OnlyAPI bool
	// Closed names the components that the sidecar cannot open. Only this machine knows them.
	Closed []string
	// joinable is set if the sidecar can have sessions.
	joinable bool

	connect func(context.Context) (c sidecarapi.Client, stop func(), err error)
	metrics func(context.Context) (text []byte, err error)
	// locate may be nil.
	locate func(ctx context.Context, id string) (namespace string)
}

// Replicas returns the sidecars of the namespace, sorted by app. It asks none of them.
func (s Source) Replicas(ctx context.Context) ([]Replica, error) {
	found, err := s.finder().List(ctx, s.Namespace)
	ids := found.AppIDs()
	var lookups sync.Map // the replicas of an app call the same apps
	locate := func(ctx context.Context, id string) string {
		if slices.Contains(ids, id) {
			return ""
		}
		lookup, _ := lookups.LoadOrStore(id, sync.OnceValue(func() string { return s.otherNamespace(ctx, id) }))
		return lookup.(func() string)()
	}
	var all []Replica
	for _, sidecar := range found {
		if slices.ContainsFunc(found, func(other sidecars.Sidecar) bool { return replaces(other.Pod, sidecar.Pod) }) {
			continue // Its sidecar may have exited, which is no fault of the app.
		}
		r := s.Place().replica(sidecar)
		r.AppID, r.Name, r.connect = sidecar.AppID, sidecar.Name, sidecar.Connect
		r.locate = locate
		all = append(all, r)
	}
	return all, err
}

// replaces reports whether a pod stands for its app in place of one that terminates or has ended.
func replaces(pod, old kubernetes.App) bool {
	switch {
	case pod.ID != old.ID, pod.Ending():
		return false
	case old.Ended():
		return !pod.Ended() || pod.Created.After(old.Created)
	}
	return old.Ending()
}

// AppIDs returns the apps that have a sidecar, sorted.
func (s Source) AppIDs(ctx context.Context) ([]string, error) {
	found, err := s.finder().List(ctx, s.Namespace)
	return found.AppIDs(), err
}

func ofInstance(i instances.Instance) Replica {
	r := Replica{Started: i.Started, AppPort: i.AppPort, HTTPPort: i.HTTPPort, GRPCPort: i.GRPCPort}
	r.OfRunFile = i.Extended[instances.KeyRunFile] != ""
	if i.MetricsEnabled {
		r.MetricsPort = i.MetricsPort
	}
	r.History = apps.HistoryOf(i)
	if code, exited := i.AppExitCode(); exited {
		r.Phase = Exited
		r.ExitCode = code
	}
	for _, c := range i.Components {
		if !c.Open {
			r.Closed = append(r.Closed, c.Name)
		}
	}
	r.metrics = func(ctx context.Context) (text []byte, err error) {
		if why := i.WhyNo(instances.DefaultMetrics); why != "" { // its page would show no traffic at all
			return nil, errors.New(why)
		}
		// A sidecar that listens on one address for other sidecars has its metrics there.
		host, _, _ := net.SplitHostPort(i.Address)
		port := strconv.Itoa(i.MetricsPort)
		for _, host := range slices.Compact([]string{"127.0.0.1", host}) {
			text, err = readMetrics(ctx, sidecarapi.At(net.JoinHostPort(host, port)).Dial)
			if err == nil {
				break
			}
		}
		return text, err
	}
	return r
}

// Finished reports whether the app has ended without a failure.
func (r Replica) Finished() bool {
	hasExitedCleanly := r.Phase == Exited && r.ExitCode == 0
	return r.Phase == PodCompleted || hasExitedCleanly
}

// Connect returns a client of the sidecar, which works until stop is called.
func (r Replica) Connect(ctx context.Context) (c sidecarapi.Client, stop func(), err error) {
	return r.connect(ctx)
}

// Sessions returns the open sessions of "dapr run --join". c is the client from Connect.
func (r Replica) Sessions(ctx context.Context, c sidecarapi.Client) ([]joinapi.Info, error) {
	if !r.joinable {
		return nil, nil
	}
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return joinapi.List(ctx, conn, c.Token)
}

// Metrics returns the sidecar's metrics in the text format of Prometheus, or ErrNoMetrics.
func (r Replica) Metrics(ctx context.Context) (text []byte, err error) {
	if r.MetricsPort == 0 {
		return nil, ErrNoMetrics
	}
	return r.metrics(ctx)
}

func readMetrics(ctx context.Context, dial func(context.Context) (net.Conn, error)) ([]byte, error) {
	text, err := Scrape(ctx, dial, maxMetrics+1)
	if len(text) > maxMetrics {
		return nil, fmt.Errorf("the metrics are larger than %d MiB: set spec.metrics.http.increasedCardinality to false", maxMetrics>>20)
	}
	return text, err
}
