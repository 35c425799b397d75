package all

import (
	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/state/blobstorage"
	"github.com/hyperdapr/dapr/pkg/runtime/state/cassandra"
	"github.com/hyperdapr/dapr/pkg/runtime/state/cockroachdb"
	"github.com/hyperdapr/dapr/pkg/runtime/state/cosmosdb"
	"github.com/hyperdapr/dapr/pkg/runtime/state/dynamodb"
	"github.com/hyperdapr/dapr/pkg/runtime/state/etcd"
	"github.com/hyperdapr/dapr/pkg/runtime/state/firestore"
	"github.com/hyperdapr/dapr/pkg/runtime/state/memcached"
	"github.com/hyperdapr/dapr/pkg/runtime/state/mongodb"
	"github.com/hyperdapr/dapr/pkg/runtime/state/mysql"
	"github.com/hyperdapr/dapr/pkg/runtime/state/postgresql"
	"github.com/hyperdapr/dapr/pkg/runtime/state/sqlserver"
	"github.com/hyperdapr/dapr/pkg/runtime/state/tablestorage"
	"github.com/hyperdapr/dapr/pkg/runtime/state/workerskv"
)

func init() {
	r := &state.Drivers
	r.Register("state.aws.dynamodb", components.Library(dynamodb.New))
	r.Register("state.azure.blobstorage", components.Library(blobstorage.NewV1))
	r.Register("state.azure.blobstorage", components.Library(blobstorage.NewV2), "v2")
	r.Register("state.azure.cosmosdb", components.Library(cosmosdb.New))
	r.Register("state.azure.tablestorage", components.Library(tablestorage.New))
	r.Register("state.cassandra", components.Library(cassandra.New))
	r.Register("state.cloudflare.workerskv", components.Library(workerskv.New))
	r.Register("state.cockroachdb", components.Library(cockroachdb.New))
	r.Register("state.etcd", components.Library(etcd.NewV1))
	r.Register("state.etcd", components.Library(etcd.NewV2), "v2")
	r.Register("state.gcp.firestore", components.Library(firestore.New))
	r.Register("state.memcached", components.Library(memcached.New))
	r.Register("state.mongodb", components.Library(mongodb.New))
	r.Register("state.sqlserver", components.Library(sqlserver.NewV1))
	r.Register("state.sqlserver", components.Library(sqlserver.NewV2), "v2")
	r.Register("state.mysql", components.Library(mysql.New))
	for _, name := range []string{"state.postgres", "state.postgresql"} {
		r.Register(name, components.Library(postgresql.NewV1))
		r.Register(name, components.Library(postgresql.NewV2), "v2")
	}
	r.ObeyContext("state.etcd", "state.mysql", "state.postgres", "state.postgresql")
}
