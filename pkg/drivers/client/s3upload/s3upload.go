// Package s3upload corrects the requests of the AWS SDK's transfer manager, for the S3 binary store and the S3 binding.
package s3upload

import (
	"bytes"
	"context"
	"encoding/base64"
	"hash/crc32"
	"io"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/dapr/kit/logger"
)

// CodeConflict is the error code of a conditional write that has collided with another write or a deletion.
const CodeConflict = "ConditionalRequestConflict"

const abortTimeout = 10 * time.Second

// New is transfermanager.New with these differences:
//   - A checksum is a header. The SDK would send it as a trailer, with the encoding aws-chunked, which some compatible
//     servers refuse, and MinIO refuses above 16 MiB.
//   - There is no checksum if the SDK's setting request_checksum_calculation is when_required.
//   - An upload of one part is retried after CodeConflict.
//   - The parts of a failed upload are removed also if its context has ended. A failure to remove them is logged, and does
//     not replace the upload's error.
func New(c *s3.Client, log logger.Logger, options ...func(*transfermanager.Options)) *transfermanager.Client {
	withChecksums := c.Options().RequestChecksumCalculation != aws.RequestChecksumCalculationWhenRequired
	return transfermanager.New(client{c, log, withChecksums}, options...)
}

// client gets inputs that the transfer manager has made for one call, with the checksum algorithm CRC32.
type client struct {
	*s3.Client
	log           logger.Logger
	withChecksums bool
}

// PutObject implements transfermanager.S3APIClient.
func (c client) PutObject(ctx context.Context, in *s3.PutObjectInput, options ...func(*s3.Options)) (*s3.PutObjectOutput, error) {
	in.ChecksumAlgorithm, in.ChecksumCRC32 = "", c.checksum(in.Body)
	retryConflicts := func(o *s3.Options) { o.Retryer = retry.AddWithErrorCodes(o.Retryer, CodeConflict) }
	return c.Client.PutObject(ctx, in, append([]func(*s3.Options){retryConflicts}, options...)...)
}

// CreateMultipartUpload implements transfermanager.S3APIClient.
func (c client) CreateMultipartUpload(ctx context.Context, in *s3.CreateMultipartUploadInput, options ...func(*s3.Options)) (*s3.CreateMultipartUploadOutput, error) {
	if !c.withChecksums {
		in.ChecksumAlgorithm = ""
	}
	return c.Client.CreateMultipartUpload(ctx, in, options...)
}

// UploadPart implements transfermanager.S3APIClient.
func (c client) UploadPart(ctx context.Context, in *s3.UploadPartInput, options ...func(*s3.Options)) (*s3.UploadPartOutput, error) {
	in.ChecksumAlgorithm, in.ChecksumCRC32 = "", c.checksum(in.Body)
	return c.Client.UploadPart(ctx, in, options...)
}

// checksum returns the CRC32 of a part without consuming it. It returns nil, which leaves the choice to the SDK, if
// checksums are off or the part is not in memory.
func (c client) checksum(body io.Reader) *string {
	part, inMemory := body.(*bytes.Reader)
	if !c.withChecksums || !inMemory {
		return nil
	}
	sum := crc32.NewIEEE()
	_, _ = new(*part).WriteTo(sum) // a hash never fails
	return new(base64.StdEncoding.EncodeToString(sum.Sum(nil)))
}

// AbortMultipartUpload implements transfermanager.S3APIClient.
func (c client) AbortMultipartUpload(ctx context.Context, in *s3.AbortMultipartUploadInput, options ...func(*s3.Options)) (*s3.AbortMultipartUploadOutput, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	if _, err := c.Client.AbortMultipartUpload(ctx, in, options...); err != nil {
		c.log.Warnf("cannot remove the parts of the failed upload of %q, which needs the permission s3:AbortMultipartUpload: %v", aws.ToString(in.Key), err)
	}
	return new(s3.AbortMultipartUploadOutput), nil
}
