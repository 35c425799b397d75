package all

import (
	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/blobstorage"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/gcpbucket"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/s3"
)

func init() {
	binarystore.Drivers.Register("binarystore.aws.s3", s3.New)
	binarystore.Drivers.Register("binarystore.azure.blobstorage", blobstorage.New)
	binarystore.Drivers.Register("binarystore.gcp.bucket", gcpbucket.New)
}
