package placementapi

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
)

// This file is our addition to the placement protocol with which a sidecar that is cut off hands over its actors.
//
// A sidecar that cannot reach something sends a [Finding] without a number: an alarm. Placement then sends a [Check]
// to the replicas of the app, and compares their findings. It leaves a replica out of the tables while others can
// serve what that one cannot, and says so with [SetAside]. Actors move in an ordinary round, under the same leases.
//
// The addition needs the leases of package placementapi. Both ends offer it in the metadata of the stream, and
// neither sends these messages unless the other has.

const (
	// ProbeLimit is how long a sidecar waits for the responses to the probes of a Check.
	ProbeLimit = 3 * time.Second
	// MaxPeers limits the peers in a Check and in a Finding.
	MaxPeers = 16
)

// The operations of the messages.
const (
	// CheckOrder marks an order that carries a Check.
	CheckOrder = "check"
	// AsideOrder marks an order that tells a sidecar whether it is set aside.
	AsideOrder = "aside"
	// Found marks a sidecar's message with a Finding.
	Found placementv1.HostOperation = 101
)

// Parts is a set of the things that a host of actors must reach.
type Parts uint8

// The parts. Store is the state store of actors, and Peers are the other replicas of the app.
const (
	PartStore Parts = 1 << iota
	PartScheduler
	PartPeers

	AllParts = PartStore | PartScheduler | PartPeers
)

// String names the parts as those of one sidecar, such as "its state store and the scheduler".
func (p Parts) String() string {
	var names []string
	for i, name := range []string{"its state store", "the scheduler", "other replicas"} {
		if p&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, " and ")
}

// OfferReachability returns the metadata that offers the addition. A sidecar passes the parts for which it is set aside, so that a
// new leader does not give it actors. Placement passes none.
func OfferReachability(aside Parts) metadata.MD {
	return capability.Reachability.Offer(strconv.Itoa(int(aside)))
}

// OffersReachability returns the argument of OfferReachability, and whether md has a readable offer.
func OffersReachability(md metadata.MD) (aside Parts, ok bool) {
	text, ok := capability.Reachability.Value(md)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil {
		return 0, false
	}
	return Parts(n) & AllParts, true
}

// SetAside returns the order that tells a sidecar for which parts it is left out of the tables. None ends that.
func SetAside(p Parts) *placementv1.PlacementOrder {
	return &placementv1.PlacementOrder{Operation: AsideOrder, Version: uint64(p)}
}

// ReadAside returns the argument of SetAside.
func ReadAside(order *placementv1.PlacementOrder) Parts { return Parts(order.GetVersion()) & AllParts }

// Peer is a sidecar that hosts actors.
type Peer struct {
	Address string `json:"address"`
	AppID   string `json:"appID"`
}

// Check asks a sidecar what it can reach.
type Check struct {
	// Number is repeated in the Finding. It is not 0.
	Number uint64 `json:"number"`
	// Parts says whether to probe PartStore and PartScheduler.
	Parts Parts `json:"parts,omitempty"`
	// Peers are the sidecars to probe.
	Peers []Peer `json:"peers,omitempty"`
}

// Order returns the order that carries c.
func (c Check) Order() *placementv1.PlacementOrder {
	text, _ := json.Marshal(c)                                                                                             // this type cannot fail
	return &placementv1.PlacementOrder{Operation: CheckOrder, Tables: &placementv1.PlacementTables{Version: string(text)}} //nolint:staticcheck // Dapr no longer uses this field
}

// ReadCheck returns the Check in an order.
func ReadCheck(order *placementv1.PlacementOrder) (c Check, err error) {
	text := order.GetTables().GetVersion() //nolint:staticcheck // a check uses this field because Dapr no longer does
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return Check{}, fmt.Errorf("read placement's check: %w", err)
	}
	if len(c.Peers) > MaxPeers {
		return Check{}, fmt.Errorf("placement's check names %d peers, and the limit is %d", len(c.Peers), MaxPeers)
	}
	return c, nil
}

// Finding says what a sidecar cannot reach.
type Finding struct {
	// Number identifies the Check that the finding responds to. It is 0 for an alarm.
	Number uint64 `json:"number,omitempty"`
	// Lacks has PartStore and PartScheduler if their probes have failed.
	Lacks Parts `json:"lacks,omitempty"`
	// Unreached has the addresses of the peers whose probes have failed.
	Unreached []string `json:"unreached,omitempty"`
	// Took is how long the sidecar has waited for its probes, without the time in which its process did not run. So
	// placement can tell from the time of arrival whether the sidecar has stalled.
	Took time.Duration `json:"took,omitempty"`
}

// Failed reports whether a probe has failed.
func (f Finding) Failed() bool { return f.Lacks != 0 || len(f.Unreached) > 0 }

// Message returns the message that carries f.
func (f Finding) Message() *placementv1.Host {
	text, _ := json.Marshal(f) // this type cannot fail
	return &placementv1.Host{Operation: Found, Entities: []string{string(text)}}
}

// ReadFinding returns the Finding in a message.
func ReadFinding(h *placementv1.Host) (f Finding, err error) {
	if err := json.Unmarshal([]byte(strings.Join(h.GetEntities(), "")), &f); err != nil {
		return Finding{}, fmt.Errorf("read the finding: %w", err)
	}
	if len(f.Unreached) > MaxPeers {
		return Finding{}, fmt.Errorf("the finding names %d peers, and the limit is %d", len(f.Unreached), MaxPeers)
	}
	f.Lacks &= PartStore | PartScheduler
	return f, nil
}
