package sidecar

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/hyperdapr/dapr/pkg/network/sameuser"
)

// The ways to let another user in. Only the API can ask for a token.
const (
	adviceForAPI        = "run the app as the sidecar's user, or give both the same DAPR_API_TOKEN"
	adviceForMetrics    = `to admit a scraper, give "dapr run" a fixed --metrics-port`
	adviceForOtherPorts = "to admit all users, start the sidecar with DAPR_API_TOKEN and DAPR_SAME_USER_ONLY=false"
)

// refusesOtherUsers reports whether the sidecar's ports check the user of each client.
func (o *Options) refusesOtherUsers() bool {
	return o.SameUserOnly && o.Mode == ModeStandalone && o.Network == nil
}

// checkUsersAreKnown returns an error if the API would refuse its own user too.
func (o *Options) checkUsersAreKnown(api net.Listener) error {
	if !o.refusesOtherUsers() || o.APIToken != "" {
		return nil
	}
	if err := sameuser.Check(api); err != nil {
		return fmt.Errorf("%w, or set DAPR_API_TOKEN", err)
	}
	return nil
}

// guardedListeners returns the listeners to serve. They keep the machine's other users away from each port that asks for
// no secret. The port for other sidecars always asks for one, and the API does if it has a token.
func (s *Sidecar) guardedListeners() listeners {
	l := *s.listeners
	if !s.o.refusesOtherUsers() {
		return l
	}
	if l.metrics != nil && !s.o.SharedMetrics {
		l.metrics = s.guard("metrics", adviceForMetrics).Listener(l.metrics)
	}
	others := s.guard("profiles or public port", adviceForOtherPorts)
	for _, port := range []*net.Listener{&l.public, &l.profile} {
		if *port != nil {
			*port = others.Listener(*port)
		}
	}
	if s.o.APIToken != "" {
		return l
	}
	api := s.guard("API", adviceForAPI)
	l.http = slices.Clone(l.http)
	l.grpc = slices.Clone(l.grpc)
	for _, several := range [][]net.Listener{l.http, l.grpc} {
		for i := range several {
			several[i] = api.Listener(several[i])
		}
	}
	return l
}

// guard returns a guard that warns once of each user, because SDKs may hide the response, and retry for ever.
func (s *Sidecar) guard(ports, advice string) sameuser.Guard {
	// Under sudo, the sidecar still belongs to the person who has started it.
	starter, _ := strconv.Atoi(s.lookupEnv.get("SUDO_UID")) // without it, 0 adds nobody
	var warned sync.Map
	warn := func(user int) {
		if _, known := warned.LoadOrStore(user, true); !known {
			s.log.Warn(fmt.Sprintf("the user ID %d may not use the sidecar's %s: %s", user, ports, advice))
		}
	}
	return sameuser.Guard{Guest: starter, Advice: advice, Refused: warn}
}
