// Package kinesis is the driver of bindings.aws.kinesis. It needs the same permissions as the driver of the component
// library, and continues from that driver's checkpoints.
//
// That driver drops a record that the app fails, and the rest of a batch when the sidecar stops. It takes one shard a
// minute, skips what has arrived until then, and gives all replicas the same name as the owner of a lease. In the mode
// extended, it skips records each time that it renews a subscription, and never reads a new shard.
package kinesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/dapr/components-contrib/bindings"
	awscommon "github.com/dapr/components-contrib/common/aws"
	"github.com/dapr/components-contrib/common/aws/auth"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

// requestTimeout limits each request of the input binding, except for subscriptions.
const requestTimeout = 30 * time.Second

type settings struct {
	StreamName   string `mapstructure:"streamName"`
	ConsumerName string `mapstructure:"consumerName"`
	Mode         string `mapstructure:"mode"`
	Region       string `mapstructure:"region"`
	Endpoint     string `mapstructure:"endpoint"`
	AccessKey    string `mapstructure:"accessKey"`
	SecretKey    string `mapstructure:"secretKey"`
	SessionToken string `mapstructure:"sessionToken"`
	// MaxRetries is how often a failed record is repeated. A negative number means no limit.
	MaxRetries int           `mapstructure:"backOffMaxRetries"`
	RetryDelay time.Duration `mapstructure:"backOffDuration"`
}

type driver struct {
	log      logger.Logger
	blocked  rate.Sometimes
	settings settings
	client   *kinesis.Client
	source   source
	leases   leases
	*progress

	life    context.Context //nolint:containedctx // Close ends every Read with it
	end     context.CancelFunc
	running sync.WaitGroup
}

// progress is what a driver hands on to the next one of its component, if that reads the same stream.
type progress struct {
	// firstRead returns when the app first wanted records. A shard without a checkpoint is read from then on.
	firstRead func() time.Time
	// reading lets a Read begin only after the one before it has released its shards.
	reading sync.Mutex
	// positions keeps each shard's read position in memory, for the mode extended.
	positions memory
}

// New returns the driver.
func New(log logger.Logger) bindings.InputOutputBinding {
	d := &driver{log: log, blocked: rate.Sometimes{Interval: time.Minute}, progress: &progress{firstRead: sync.OnceValue(time.Now)}}
	d.life, d.end = context.WithCancel(context.Background())
	return d
}

// Init reads the settings. It sends no request to Kinesis, because an app that only writes needs no right but PutRecord.
func (d *driver) Init(ctx context.Context, md bindings.Metadata) error {
	s := settings{MaxRetries: -1, RetryDelay: 5 * time.Second}
	if err := kitmetadata.DecodeMetadata(md.Properties, &s); err != nil {
		return err
	}
	s.Mode = cmp.Or(s.Mode, "shared")
	switch {
	case s.StreamName == "":
		return errors.New("streamName is missing")
	case s.Mode != "shared" && s.Mode != "extended":
		return fmt.Errorf("mode %q is not known: use shared or extended", s.Mode)
	case s.RetryDelay <= 0:
		return errors.New("backOffDuration must be positive, such as 5s")
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	config, err := awscommon.NewConfig(ctx, auth.Options{
		Logger: d.log, Properties: md.Properties, Region: s.Region, Endpoint: s.Endpoint,
		AccessKey: s.AccessKey, SecretKey: s.SecretKey, SessionToken: s.SessionToken,
	})
	if err != nil {
		return fmt.Errorf("authenticate to AWS: %w", err)
	}
	d.settings = s
	d.client = kinesis.NewFromConfig(config)
	if s.Mode == "extended" {
		d.source = &fanOut{client: d.client, name: s.ConsumerName}
		d.leases = &d.positions
	} else {
		d.source = &polling{client: d.client, stream: s.StreamName}
		d.leases = &table{client: dynamodb.NewFromConfig(config), name: s.ConsumerName, owner: uuid.NewString()}
	}
	return nil
}

// Succeed implements the block's Successor. A rotated secret replaces the driver, which must not skip the backlog then.
func (d *driver) Succeed(previous any) {
	old, ok := previous.(*driver)
	if !ok || old.settings.stream() != d.settings.stream() {
		return
	}
	d.progress = old.progress
	if _, inMemory := d.leases.(*memory); inMemory {
		d.leases = &d.positions
	}
}

// stream returns the settings that decide which records a position stands for.
func (s *settings) stream() [4]string { return [...]string{s.Endpoint, s.Region, s.StreamName, s.Mode} }

// Operations implements bindings.OutputBinding.
func (*driver) Operations() []bindings.OperationKind {
	return []bindings.OperationKind{bindings.CreateOperation}
}

// Invoke adds a record to the stream.
func (d *driver) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	_, err := d.client.PutRecord(watchhttp.Context(ctx), &kinesis.PutRecordInput{
		StreamName: &d.settings.StreamName, Data: req.Data, PartitionKey: aws.String(cmp.Or(req.Metadata["partitionKey"], uuid.NewString())),
	})
	return nil, err
}

// Read passes the stream's records to the handler in the background, until the context ends.
func (d *driver) Read(ctx context.Context, handler bindings.Handler) error {
	if d.settings.ConsumerName == "" {
		return errors.New("consumerName is missing: set it to receive records, or set direction to output")
	}
	r := &reader{driver: d, handler: handler, since: d.firstRead(), active: make(map[string]bool), finished: make(map[string]time.Time)}
	ctx = watchhttp.Context(ctx)
	if err := r.listShards(ctx); err != nil {
		return err
	}
	if err := d.leases.prepare(ctx); err != nil {
		return err
	}
	d.running.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(d.life, cancel)()
		d.reading.Lock()
		defer d.reading.Unlock()
		r.run(ctx)
	})
	return nil
}

// GetComponentMetadata returns the names of the settings.
func (*driver) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.BindingType) // fails only for other types than structs
	return names
}

// Close waits until the checkpoints are written.
func (d *driver) Close() error {
	d.end()
	d.running.Wait()
	if f, ok := d.source.(*fanOut); ok {
		ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
		defer cancel()
		if err := f.deregister(ctx); err != nil {
			d.log.Warnf("the consumer %s stays registered: %v", f.name, err)
		}
	}
	return nil
}
