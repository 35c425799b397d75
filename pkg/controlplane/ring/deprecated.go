// Package ring has aliases of the names in pkg/ring, which sidecars use too.
//
// Deprecated: The code is in pkg/ring. This package stays for programs that import it.
package ring

import "github.com/hyperdapr/dapr/pkg/ring"

// Ring holds the hosts of one actor type.
type Ring = ring.Ring

// New builds a ring; see [ring.New].
func New(hosts []string, replication int) *Ring { return ring.New(hosts, replication) }
