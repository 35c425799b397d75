package all

import (
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/state/blobstorage"
	"github.com/hyperdapr/dapr/pkg/drivers/state/cassandra"
	"github.com/hyperdapr/dapr/pkg/drivers/state/cosmosdb"
	"github.com/hyperdapr/dapr/pkg/drivers/state/dynamodb"
	"github.com/hyperdapr/dapr/pkg/drivers/state/etcd"
	"github.com/hyperdapr/dapr/pkg/drivers/state/firestore"
	"github.com/hyperdapr/dapr/pkg/drivers/state/memcached"
	"github.com/hyperdapr/dapr/pkg/drivers/state/mongodb"
	"github.com/hyperdapr/dapr/pkg/drivers/state/mysql"
	"github.com/hyperdapr/dapr/pkg/drivers/state/postgresql"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlserver"
	"github.com/hyperdapr/dapr/pkg/drivers/state/tablestorage"
	"github.com/hyperdapr/dapr/pkg/drivers/state/workerskv"
)

func init() {
	r := &state.Drivers
	r.Register("state.aws.dynamodb", drivers.Library(dynamodb.New))
	r.Register("state.azure.blobstorage", drivers.Library(blobstorage.NewV1))
	r.Register("state.azure.blobstorage", drivers.Library(blobstorage.NewV2), "v2")
	r.Register("state.azure.cosmosdb", drivers.Library(cosmosdb.New))
	r.Register("state.azure.tablestorage", drivers.Library(tablestorage.New))
	r.Register("state.cassandra", drivers.Library(cassandra.New))
	r.Register("state.cloudflare.workerskv", drivers.Library(workerskv.New))
	r.Register("state.cockroachdb", drivers.Library(postgresql.NewCockroachDB))
	r.Register("state.etcd", drivers.Library(etcd.NewV1))
	r.Register("state.etcd", drivers.Library(etcd.NewV2), "v2")
	r.Register("state.gcp.firestore", drivers.Library(firestore.New))
	r.Register("state.memcached", drivers.Library(memcached.New))
	r.Register("state.mongodb", drivers.Library(mongodb.New))
	r.Register("state.sqlserver", drivers.Library(sqlserver.NewV1))
	r.Register("state.sqlserver", drivers.Library(sqlserver.NewV2), "v2")
	r.Register("state.mysql", drivers.Library(mysql.New))
	for _, name := range []string{"state.postgres", "state.postgresql"} {
		r.Register(name, drivers.Library(postgresql.NewV1))
		r.Register(name, drivers.Library(postgresql.NewV2), "v2")
	}
	r.ObeyContext("state.etcd", "state.mysql", "state.postgres", "state.postgresql")
}
