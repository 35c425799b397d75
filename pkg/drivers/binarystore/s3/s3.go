// Package s3 is the binary store for Amazon S3 and the products that have its API.
package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	contribaws "github.com/dapr/components-contrib/common/aws"
	"github.com/dapr/components-contrib/common/aws/auth"
	"github.com/dapr/components-contrib/metadata"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/client/s3upload"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const (
	defaultPartSize = 16 << 20
	// These are limits of the service.
	minPartSize, maxPartSize, maxParts = 5 << 20, 5 << 30, 10_000
	// parallelParts is how many parts of one file are sent at a time. Each is in memory.
	parallelParts = 2
)

type settings struct {
	Bucket         string `mapstructure:"bucket"`
	PartSize       string `mapstructure:"partSize"`
	Endpoint       string `mapstructure:"endpoint"`
	ForcePathStyle bool   `mapstructure:"forcePathStyle"`
	DisableSSL     bool   `mapstructure:"disableSSL"`
	InsecureSSL    bool   `mapstructure:"insecureSSL"`

	Region                string `mapstructure:"region" mapstructurealiases:"awsRegion"`
	AccessKey             string `mapstructure:"accessKey"`
	SecretKey             string `mapstructure:"secretKey"`
	SessionToken          string `mapstructure:"sessionToken"`
	AssumeRoleArn         string `mapstructure:"assumeRoleArn"`
	AssumeRoleSessionName string `mapstructure:"assumeRoleSessionName" mapstructurealiases:"sessionName"`
	TrustAnchorArn        string `mapstructure:"trustAnchorArn"`
	TrustProfileArn       string `mapstructure:"trustProfileArn"`
}

type store struct {
	log      *slog.Logger
	bucket   string
	partSize int64
	client   *s3.Client
	uploader *transfermanager.Client
}

// New returns a driver.
func New(log *slog.Logger) binarystore.Driver { return &store{log: log} }

// Init implements binarystore.Driver.
func (s *store) Init(ctx context.Context, md metadata.Base) (err error) {
	var c settings
	if err := kitmetadata.DecodeMetadata(md.Properties, &c); err != nil {
		return err
	}
	if c.Bucket == "" {
		return errors.New("bucket is missing: name a bucket that exists")
	}
	s.bucket = c.Bucket
	if s.partSize, err = binarystore.ParseSize("partSize", c.PartSize, defaultPartSize); err != nil {
		return err
	}
	if s.partSize < minPartSize || s.partSize > maxPartSize {
		return fmt.Errorf("partSize is %s: write a size from 5Mi to 5Gi", c.PartSize)
	}
	if c.Endpoint != "" && !strings.Contains(c.Endpoint, "://") {
		scheme := "https://"
		if c.DisableSSL {
			scheme = "http://"
		}
		c.Endpoint = scheme + c.Endpoint
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	config, err := contribaws.NewConfig(ctx, auth.Options{
		Logger: telemetry.ForDriver(s.log), Properties: md.Properties, Region: c.Region, Endpoint: c.Endpoint,
		AccessKey: c.AccessKey, SecretKey: c.SecretKey, SessionToken: c.SessionToken, AssumeRoleArn: c.AssumeRoleArn,
		AssumeRoleSessionName: c.AssumeRoleSessionName, TrustAnchorArn: c.TrustAnchorArn, TrustProfileArn: c.TrustProfileArn,
	})
	if err != nil {
		return err
	}
	s.client = s3.NewFromConfig(config, c.apply)
	s.uploader = s3upload.New(s.client, telemetry.ForDriver(s.log), func(o *transfermanager.Options) {
		o.PartSizeBytes, o.Concurrency = s.partSize, parallelParts
	})
	return nil
}

// apply changes the client's own HTTP client, which keeps settings such as AWS_CA_BUNDLE.
func (c *settings) apply(o *s3.Options) {
	o.UsePathStyle = c.ForcePathStyle
	o.EndpointOptions.DisableHTTPS = c.DisableSSL
	o.DisableLogOutputChecksumValidationSkipped = true
	client, ok := o.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		client = awshttp.NewBuildableClient()
	}
	client = client.WithDialerOptions(func(d *net.Dialer) { *d = *deadpeer.Dialer(d.Timeout) })
	if c.InsecureSSL {
		client = client.WithTransportOptions(func(t *http.Transport) {
			t.TLSClientConfig = &tls.Config{InsecureSkipVerify: true} //nolint:gosec // the component asks for it
		})
	}
	o.HTTPClient = client
}

// GetComponentMetadata lists the settings for the catalog.
func (*store) GetComponentMetadata() metadata.MetadataMap { return binarystore.SettingsOf[settings]() }

// MaxSize implements binarystore.Driver.
func (s *store) MaxSize() int64 { return s.partSize * maxParts }

// Set implements binarystore.Driver.
func (s *store) Set(ctx context.Context, name string, content io.Reader, overwrite bool) error {
	in := &transfermanager.UploadObjectInput{Bucket: &s.bucket, Key: &name, Body: content}
	if !overwrite {
		in.IfNoneMatch = new("*")
	}
	_, err := s.uploader.UploadObject(ctx, in)
	switch code(err) {
	case "PreconditionFailed":
		return binarystore.ErrExists
	case s3upload.CodeConflict:
		// The other request may have been a deletion, or may have failed. Callers take ErrExists to mean that the file is stored.
		if _, missing := s.Stat(ctx, name); missing == nil && !overwrite {
			return binarystore.ErrExists
		}
	}
	return err
}

// Stat implements binarystore.Driver.
func (s *store) Stat(ctx context.Context, name string) (binarystore.Info, error) {
	out, err := s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &s.bucket, Key: &name})
	if err != nil {
		return binarystore.Info{}, translate(err)
	}
	return info(out.ContentLength, out.ETag), nil
}

// Get implements binarystore.Driver.
func (s *store) Get(ctx context.Context, name string, part binarystore.Part) (binarystore.File, error) {
	in := &s3.GetObjectInput{Bucket: &s.bucket, Key: &name}
	if !part.IsWhole() {
		in.Range = new(fmt.Sprintf("bytes=%d-%d", part.Offset, part.Offset+part.Length-1))
	}
	out, err := s.client.GetObject(ctx, in)
	if err != nil {
		return binarystore.File{}, translate(err)
	}
	return binarystore.File{ReadCloser: out.Body, Info: info(out.ContentLength, out.ETag)}, nil
}

func info(size *int64, etag *string) binarystore.Info {
	return binarystore.Info{Size: *cmp.Or(size, new(int64(-1))), Version: aws.ToString(etag)}
}

// Delete implements binarystore.Driver. The service deletes a missing object without an error, so Delete looks first.
// It deletes anyway if it may not look.
func (s *store) Delete(ctx context.Context, name string) error {
	if _, err := s.Stat(ctx, name); err != nil && code(err) != "Forbidden" {
		return err
	}
	_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: &name})
	return err
}

// List implements binarystore.Driver.
func (s *store) List(ctx context.Context, prefix, cursor string, limit int) (binarystore.Page, error) {
	// XML cannot carry every name.
	in := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: &prefix, MaxKeys: new(int32(limit)), EncodingType: types.EncodingTypeUrl}
	if cursor != "" {
		in.ContinuationToken = &cursor
	}
	out, err := s.client.ListObjectsV2(ctx, in)
	if err != nil {
		return binarystore.Page{}, err
	}
	var page binarystore.Page
	if aws.ToBool(out.IsTruncated) {
		if page.Next = aws.ToString(out.NextContinuationToken); page.Next == "" {
			return binarystore.Page{}, errors.New("the server has more objects, but sends no continuation token: it must support ListObjectsV2")
		}
	}
	for _, object := range out.Contents {
		name := aws.ToString(object.Key)
		if out.EncodingType == types.EncodingTypeUrl {
			if name, err = url.QueryUnescape(name); err != nil {
				return binarystore.Page{}, fmt.Errorf("the server has listed an invalid key: %w", err)
			}
		}
		page.Files = append(page.Files, binarystore.Entry{Name: name, Size: aws.ToInt64(object.Size)})
	}
	return page, nil
}

// translate returns the block's error for a failed read.
func translate(err error) error {
	switch code(err) {
	case "NoSuchKey", "NotFound":
		return binarystore.ErrNotFound
	case "InvalidRange":
		return binarystore.ErrChanged
	}
	return err
}

// code returns the service's name for an error, or "".
func code(err error) string {
	if refusal, ok := errors.AsType[smithy.APIError](err); ok {
		return refusal.ErrorCode()
	}
	return ""
}

// Close implements binarystore.Driver.
func (*store) Close() error { return nil }
