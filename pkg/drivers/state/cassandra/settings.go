package cassandra

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/gocql/gocql"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// levels has the values of the setting consistency, in lower case.
var levels = map[string]gocql.Consistency{
	"": gocql.All, "all": gocql.All, "any": gocql.Any, "one": gocql.One, "two": gocql.Two, "three": gocql.Three,
	"quorum": gocql.Quorum, "localquorum": gocql.LocalQuorum, "eachquorum": gocql.EachQuorum, "localone": gocql.LocalOne,
}

// overlapping returns the level of a read that finds each write with the component's level. A quorum also works while a
// node is down, and Amazon Keyspaces has nothing above LOCAL_QUORUM.
func overlapping(write gocql.Consistency) gocql.Consistency {
	switch write {
	case gocql.Quorum:
		return gocql.Quorum
	case gocql.LocalQuorum, gocql.EachQuorum:
		return gocql.LocalQuorum
	}
	return gocql.All
}

type settings struct {
	Hosts, Username, Password, Consistency, Keyspace, Table string
	Port, ProtoVersion, ReplicationFactor                   int
	EnableHostVerification                                  bool
}

// parse returns the settings, and the client's part of them.
func parse(properties map[string]string) (settings, *gocql.ClusterConfig, error) {
	c := settings{Port: 9042, ProtoVersion: 4, ReplicationFactor: 1, Keyspace: "dapr", Table: "items"}
	if err := kitmetadata.DecodeMetadata(properties, &c); err != nil {
		return c, nil, err
	}
	hosts := strings.Fields(strings.ReplaceAll(c.Hosts, ",", " "))
	if len(hosts) == 0 {
		return c, nil, errors.New("the metadata hosts is missing: name one or more servers, with commas between them")
	}
	level, known := levels[strings.ToLower(strings.ReplaceAll(c.Consistency, "_", ""))] // CQL writes LOCAL_QUORUM
	if !known {
		return c, nil, fmt.Errorf("the metadata consistency is %q: use All, Any, One, Two, Three, Quorum, LocalQuorum, EachQuorum or LocalOne", c.Consistency)
	}
	cluster := gocql.NewCluster(hosts...)
	cluster.Port, cluster.ProtoVersion, cluster.Consistency = c.Port, c.ProtoVersion, level
	cluster.ConnectTimeout, cluster.Timeout = connectTimeout, responseTimeout
	cluster.Dialer = dialer{}
	cluster.ReconnectInterval = deadpeer.PingAfter // the default leaves a host unused for a minute after it is back
	if c.Username != "" && c.Password != "" {
		cluster.Authenticator = gocql.PasswordAuthenticator{Username: c.Username, Password: c.Password}
	}
	if c.EnableHostVerification {
		cluster.SslOpts = &gocql.SslOptions{EnableHostVerification: true}
	}
	return c, cluster, nil
}

// dialer opens connections that close when their node hangs. The client sends a heartbeat every 5 seconds, but would
// send the node its share of the requests until six heartbeats have timed out.
type dialer struct{}

// DialContext implements gocql.Dialer.
func (dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := deadpeer.Dialer(connectTimeout).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return conns.LimitAnswers(conn, deadpeer.Limit), nil
}
