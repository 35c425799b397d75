// Package placementapi defines our extension of Dapr's placement protocol: leases, and
// changes in place of whole tables. It uses Dapr's stream and messages.
//
// A sidecar offers the extension with a [Hello] in the metadata of its stream. A placement
// that accepts responds with [Terms] in its header. Without both, Dapr's protocol applies.
//
// With the extension, a round has two orders. [Update] or [Change] announces the next
// tables: the sidecar holds the calls of the actors that move, deactivates those that it
// loses, and acknowledges with the operation UPDATE. [Unlock] makes these tables valid, and
// is not acknowledged.
//
// A sidecar serves actors only during a lease. The first lease counts from the sending of
// its first report, and every acknowledged [Heartbeat] extends it. A lease that has ended cannot
// be extended: the sidecar drops its tables and opens a new stream. Placement unlocks new
// tables only when every host has acknowledged them, has closed its sending side, or has
// been silent for longer than its lease.
//
// A placement that is asked to stop says so in the trailer of each stream. A sidecar whose
// lease then ends begins no more turns, but may finish the running ones, if it asks the other
// hosts to wait for them.
package placementapi

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
)

// The operations of orders. Lock, Update and Unlock are Dapr's.
const (
	// Lock begins a round of Dapr's protocol.
	Lock = "lock"
	// Update has whole tables.
	Update = "update"
	// Change has the hosts that differ from the previous tables, each with only its app id. A
	// host without an app id has left.
	Change = "change"
	// Unlock ends a round.
	Unlock = "unlock"
	// Renew responds to a Heartbeat and repeats its version.
	Renew = "renew"
)

// Heartbeat is the operation of a message that asks for a longer lease. Its version means
// something only to the sidecar.
const Heartbeat placementv1.HostOperation = 100

// Hello is what a sidecar says about its past when it opens a stream.
type Hello struct {
	// Returning is set if the sidecar has had tables before.
	Returning bool `json:"returning,omitempty"`
	// Hosting is set if it still serves actors under the lease of an earlier stream.
	Hosting bool `json:"hosting,omitempty"`
	// Tables is the digest of the tables that it still has, or 0. If placement has the same
	// tables, it sends an empty Change in their place.
	Tables Digest `json:"tables,omitempty"`
}

// Terms are placement's response to a Hello.
type Terms struct {
	// Lease is how long a sidecar may serve after it has sent a heartbeat that got a response.
	Lease time.Duration `json:"lease"`
	// Resumable is set if a lease outlasts its stream, because the next leader waits for the
	// end of all leases. Otherwise a sidecar stops serving when its stream ends.
	Resumable bool `json:"resumable,omitempty"`
}

// Metadata returns the metadata that carries v.
func Metadata[T Hello | Terms](v T) metadata.MD {
	text, _ := json.Marshal(v) // these types cannot fail
	return capability.Leases.Offer(string(text))
}

// Read returns the value in md, or nil if there is no readable one.
func Read[T Hello | Terms](md metadata.MD) *T {
	var v T
	if text, ok := capability.Leases.Value(md); !ok || json.Unmarshal([]byte(text), &v) != nil {
		return nil
	}
	return &v
}

// Digest identifies the hosts in a set of tables, whatever their order.
type Digest uint64

// Add includes one host of one actor type.
func (d *Digest) Add(actorType, address, appID string, replication int64) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s\x00%d", actorType, address, appID, replication))
	*d += Digest(binary.LittleEndian.Uint64(sum[:]))
}
