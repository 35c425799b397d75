package all

import (
	"github.com/dapr/components-contrib/state/aws/dynamodb"
	blobstoragev1 "github.com/dapr/components-contrib/state/azure/blobstorage/v1"
	blobstoragev2 "github.com/dapr/components-contrib/state/azure/blobstorage/v2"
	"github.com/dapr/components-contrib/state/azure/cosmosdb"
	"github.com/dapr/components-contrib/state/azure/tablestorage"
	"github.com/dapr/components-contrib/state/cassandra"
	cfkv "github.com/dapr/components-contrib/state/cloudflare/workerskv"
	"github.com/dapr/components-contrib/state/cockroachdb"
	"github.com/dapr/components-contrib/state/gcp/firestore"
	"github.com/dapr/components-contrib/state/mongodb"
	"github.com/dapr/components-contrib/state/sqlserver"
	sqlserverv2 "github.com/dapr/components-contrib/state/sqlserver/v2"

	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/state/etcd"
	"github.com/hyperdapr/dapr/pkg/runtime/state/memcached"
	"github.com/hyperdapr/dapr/pkg/runtime/state/mysql"
	"github.com/hyperdapr/dapr/pkg/runtime/state/postgresql"
)

func init() {
	r := &state.Drivers
	r.Register("state.aws.dynamodb", components.Library(dynamodb.NewDynamoDBStateStore))
	r.Register("state.azure.blobstorage", components.Library(blobstoragev1.NewAzureBlobStorageStore))
	r.Register("state.azure.blobstorage", components.Library(blobstoragev2.NewAzureBlobStorageStore), "v2")
	r.Register("state.azure.cosmosdb", components.Library(cosmosdb.NewCosmosDBStateStore))
	r.Register("state.azure.tablestorage", components.Library(tablestorage.NewAzureTablesStateStore))
	r.Register("state.cassandra", components.Library(cassandra.NewCassandraStateStore))
	r.Register("state.cloudflare.workerskv", components.Library(cfkv.NewCFWorkersKV))
	r.Register("state.cockroachdb", components.Library(cockroachdb.New))
	r.Register("state.etcd", components.Library(etcd.NewV1))
	r.Register("state.etcd", components.Library(etcd.NewV2), "v2")
	r.Register("state.gcp.firestore", components.Library(firestore.NewFirestoreStateStore))
	r.Register("state.memcached", components.Library(memcached.New))
	r.Register("state.mongodb", components.Library(mongodb.NewMongoDB))
	r.Register("state.sqlserver", components.Library(sqlserver.New))
	r.Register("state.sqlserver", components.Library(sqlserverv2.New), "v2")
	r.Register("state.mysql", components.Library(mysql.New))
	for _, name := range []string{"state.postgres", "state.postgresql"} {
		r.Register(name, components.Library(postgresql.NewV1))
		r.Register(name, components.Library(postgresql.NewV2), "v2")
	}
	r.ObeyContext("state.etcd", "state.mysql", "state.postgres", "state.postgresql")
}
