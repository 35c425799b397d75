package sidecar

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// servers are the servers of the API with their metrics. They live as long as
// the process.
type servers struct {
	http, public   *httpapi.Server
	remote         *httpapi.Server // nil without Options.RemotePort
	grpc, internal *grpcapi.Server
	direct         *peer.DirectServer // shares the port of internal

	httpMetrics *httpapi.Metrics
	appMetrics  atomic.Pointer[httpapi.Metrics] // for the calls to the app; nil if metrics are off
	grpcMetrics *grpcapi.Metrics
	errors      *apierror.Counter
}

// moreHeader is what net/http accepts above its limit for headers, in bytes.
// The gRPC API accepts the same.
const moreHeader = 4 << 10

// peerOverhead is the extra size, in bytes, of a message between sidecars that
// contains a body of the largest size.
const peerOverhead = 64 << 10

func (s *Sidecar) newServers() (*servers, error) {
	o := s.o
	v := &servers{grpcMetrics: grpcapi.NewMetrics(s.metrics), errors: apierror.NewCounter(s.metrics)}
	var err error
	if v.httpMetrics, err = httpapi.NewMetrics(s.metrics, httpapi.MetricsOptions{}); err != nil {
		return nil, err
	}
	v.httpMetrics.OnManyPaths(s.warnOfManyPaths)
	public := httpapi.Options{
		Public: true, Routes: routes(s.blocks), MaxBody: max(o.MaxBodySize, 0), MaxHeader: int(o.ReadBufferSize), DisableH2C: o.DisableH2C,
		Grace: o.GracefulShutdown, Log: telemetry.Scope(s.base, "dapr.runtime.http"),
	}
	v.public = httpapi.New(public)
	api := public
	api.Public, api.Fallback, api.Origins, api.Token = false, s.invoke.Fallback, o.AllowedOrigins, o.APIToken
	api.Symptoms = s.symptoms
	api.Load = s.admission
	api.RefuseWebsites = o.SameUserOnly && o.UnixDomainSocket == "" // browsers do not use sockets
	if s.o.transfer {
		api.Fallback = nil
	} else {
		api.Routes = slices.Concat(api.Routes, s.pauseRoutes())
	}
	rpc := grpcapi.Options{
		Methods: methods(s.blocks), Services: services(s.blocks), Unknown: s.invoke.ProxyFromApp, Token: o.APIToken,
		MaxMessage: o.messageLimit(), ExplainLimit: true, MaxHeader: int(o.ReadBufferSize) + moreHeader, Grace: o.GracefulShutdown,
		Log: telemetry.Scope(s.base, "dapr.runtime.grpc.api"), Symptoms: s.symptoms, Load: s.admission,
		Extra: []grpc.ServerOption{
			grpc.ForceServerCodecV2(peer.Codec()), // to pass on calls of services of apps
			grpc.ChainStreamInterceptor(s.gateSubscriptions),
		},
	}
	s.noteCalls(&api, &rpc)
	v.http, v.grpc = httpapi.New(api), grpcapi.New(rpc)
	if o.RemotePort != 0 {
		api.Token = o.RemoteToken
		v.remote = httpapi.New(api)
	}
	extra := peer.ServerOptions()
	if s.secret != "" {
		extra = append(extra, peer.RequireSecret(s.secret)...)
	}
	log := telemetry.Scope(s.base, "dapr.runtime.grpc.internal")
	handler := s.actors.ForPeers(s.invoke)
	v.direct = peer.NewDirectServer(handler, peer.DirectOptions{Secret: s.secret, MaxMessage: o.messageLimit() + peerOverhead, Log: log})
	creds := s.identity.server()
	if !o.DisableDirect {
		creds = v.direct.Credentials(creds)
	}
	v.internal = grpcapi.New(grpcapi.Options{
		Credentials: creds, Unknown: s.invoke.ProxyFromPeer, MaxMessage: o.messageLimit() + peerOverhead, Grace: o.GracefulShutdown,
		Log: log, Extra: extra,
	})
	peer.Register(v.internal, handler, o.messageLimit(), !o.DisableDirect)
	return v, nil
}

// widenedGroups are those about which a deny rule that matches no operation is no error. Sidecars that did not have
// these groups have accepted any rule about them, and offered none of their operations.
var widenedGroups = []string{"actors", "jobs", "workflows"}

// checkAPI checks the sections of the Configuration that concern the API.
func (s *Sidecar) checkAPI(c *resource.Configuration) error {
	err := errors.Join(apiFilter(c).Validate(operations(s.blocks), widenedGroups), httpMetrics(c).Validate())
	if err != nil {
		return fmt.Errorf("Configuration %s: %w", c.Name(), err)
	}
	return nil
}

// apply replaces the settings of the servers.
func (v *servers) apply(s *Sidecar, c *resource.Configuration) error {
	filter, warnings := apiFilter(c).Widen(operations(s.blocks), widenedGroups)
	for _, text := range warnings {
		s.warnOnce("Configuration: " + text)
	}
	api, rpc := httpapi.Settings{Filter: filter, Tracer: s.tracer}, grpcapi.Settings{Filter: filter, Tracer: s.tracer}
	pathRules, otherRules := metricRules(c)
	s.metrics.SetRules(otherRules)
	if spec := c.Metrics(); *spec.Enabled {
		options := httpMetrics(c)
		options.PathRules = pathRules
		labelled, err := v.httpMetrics.With(options)
		if err != nil {
			return err
		}
		api.Metrics, rpc.Metrics = labelled, v.grpcMetrics
		v.grpcMetrics.SetBuckets(options.LatencyBuckets)
		if spec.RecordErrorCodes != nil && *spec.RecordErrorCodes {
			api.Errors, rpc.Errors = v.errors, v.errors
		}
	}
	v.appMetrics.Store(api.Metrics)
	v.public.Apply(api)
	api.Pipeline = s.middleware.ForAPI(c)
	logging := c.Spec.Logging.APILogging
	if enabled := s.o.EnableAPILogging; enabled != nil && *enabled || enabled == nil && logging.Enabled {
		api.APILog = &httpapi.APILog{
			Log:           telemetry.Scope(s.base, "dapr.runtime.http-info"),
			ObfuscateURLs: logging.ObfuscateURLs, OmitHealthChecks: logging.OmitHealthChecks,
		}
		rpc.APILog = telemetry.Scope(s.base, "dapr.runtime.grpc.api-info")
	}
	v.http.Apply(api)
	if v.remote != nil {
		v.remote.Apply(api)
	}
	v.grpc.Apply(rpc)
	s.targets.apply(filter, s.blocks)
	return nil
}

// serve starts all servers. They run until the context ends, then finish
// running calls within the grace period. start runs a function in a goroutine.
func (s *Sidecar) serve(ctx context.Context, start func(func() error)) {
	l, v := s.guardedListeners(), s.servers
	start(func() error { return v.http.Serve(ctx, l.http...) })
	start(func() error { return v.grpc.Serve(ctx, l.grpc...) })
	start(func() error { return v.internal.Serve(ctx, l.internal) })
	start(func() error {
		<-ctx.Done()
		return v.direct.Shutdown(s.o.GracefulShutdown)
	})
	if dir := s.o.UnixDomainSocket; dir != "" {
		s.log.Info("HTTP and gRPC servers are running on unix domain sockets in " + dir)
	} else {
		s.log.Info(fmt.Sprintf("HTTP server is running on port %d", portOf(l.http...)))
		s.log.Info(fmt.Sprintf("API gRPC server is running on port %d", portOf(l.grpc...)))
	}
	s.log.Info(fmt.Sprintf("Internal gRPC server is running on :%d", portOf(l.internal)))
	if l.public != nil {
		start(func() error { return v.public.Serve(ctx, l.public) })
		s.log.Info(fmt.Sprintf("Public HTTP server is running on port %d", portOf(l.public)))
	}
	if l.remote != nil {
		start(func() error { return v.remote.Serve(ctx, l.remote) })
		s.log.Info(fmt.Sprintf("Remote HTTP server is running on port %d", portOf(l.remote)))
	}
	if l.preStop != nil {
		start(func() error { return servePlain(ctx, l.preStop, http.HandlerFunc(s.servePreStop)) })
	}
	if l.metrics != nil {
		start(func() error { return servePlain(ctx, l.metrics, s.metrics.Handler()) })
		s.log.Info(fmt.Sprintf("metrics server started on %s/", net.JoinHostPort(s.o.MetricsAddress, strconv.Itoa(portOf(l.metrics)))))
	}
	if l.profile != nil {
		start(func() error { return servePlain(ctx, l.profile, profiles()) })
		s.log.Info(fmt.Sprintf("profiling server is running on port %d", portOf(l.profile)))
	}
}

// servePlain runs an HTTP server without the middleware of the API, until the
// context ends.
func servePlain(ctx context.Context, l net.Listener, h http.Handler) error {
	server := &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 5 * time.Minute}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(deadpeer.Listener(l)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

func apiFilter(c *resource.Configuration) apifilter.Filter {
	convert := func(rules []resource.APIRule) []apifilter.Rule {
		var out []apifilter.Rule
		for _, r := range rules {
			out = append(out, apifilter.Rule{Name: r.Name, Version: r.Version, Protocol: r.Protocol})
		}
		return out
	}
	return apifilter.Filter{Allowed: convert(c.Spec.API.Allowed), Denied: convert(c.Spec.API.Denied)}
}

// warnOfManyPaths never removes its symptom, because the series stay for as long as the sidecar runs.
func (s *Sidecar) warnOfManyPaths(advice string) {
	s.symptoms.Show(symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Cardinality}, Error: advice})
	s.log.Warn(advice)
}

func httpMetrics(c *resource.Configuration) httpapi.MetricsOptions {
	m, o := c.Metrics(), httpapi.MetricsOptions{}
	for _, bucket := range m.LatencyDistributionBuckets {
		o.LatencyBuckets = append(o.LatencyBuckets, float64(bucket))
	}
	if m.HTTP != nil {
		o.LowCardinality = m.HTTP.IncreasedCardinality != nil && !*m.HTTP.IncreasedCardinality
		o.PathMatching, o.ExcludeVerbs = m.HTTP.PathMatching, m.HTTP.ExcludeVerbs
	}
	return o
}
