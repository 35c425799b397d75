package blobstorage_test

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/blobstorage"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const typ = "binarystore.azure.blobstorage"

func init() { binarystore.Drivers.Register(typ, blobstorage.New) }

func TestWithAzurite(t *testing.T) {
	azure := servers.Azurite(t)
	binarystoretest.Run(t, typ, map[string]string{"endpoint": azure.Blob, "accountName": azure.Account, "accountKey": azure.Key, "containerName": "files"})
}
