package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// probe asks all bootstrap servers at once, and returns nil as soon as one has responded. Otherwise its error has the
// cause for each address.
func (c *cluster) probe(ctx context.Context) error {
	ctx, stop := beforeDeadline(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, c.settings.MetadataTimeout)
	defer cancel()
	addresses := splitList(c.settings.Brokers)
	failures := make([]error, len(addresses))
	others, found := context.WithCancel(ctx)
	defer found()
	var probes sync.WaitGroup
	for i, address := range addresses {
		probes.Go(func() {
			failures[i] = c.ping(others, address)
			if failures[i] == nil {
				found()
			}
		})
	}
	probes.Wait()
	var causes []any
	for i, err := range failures {
		if err == nil {
			return c.checkVersion(ctx, addresses[i])
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no response: %w", context.DeadlineExceeded)
		}
		causes = append(causes, addresses[i], err)
	}
	return fmt.Errorf("connect to the brokers: %s: %w"+strings.Repeat("; %s: %w", len(addresses)-1), causes...)
}

// ping has a client of its own, in which a request to a silent server holds up no later one.
func (c *cluster) ping(ctx context.Context, address string) error {
	client, err := c.newClient(c.newDialer(), producerRefreshPause, kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(ctx)
}

// checkVersion fails if the broker at the address no longer has the protocol of the setting version.
func (c *cluster) checkVersion(ctx context.Context, address string) error {
	if c.settings.versions == nil {
		return nil
	}
	client, err := c.newClient(c.newDialer(), producerRefreshPause, kgo.SeedBrokers(address), kgo.MaxVersions(kversion.Stable()))
	if err != nil {
		return err
	}
	defer client.Close()
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName = "dapr" // a broker refuses the request without these two
	request.ClientSoftwareVersion = "1"
	response, err := request.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return nil // brokers before Kafka 0.10 do not have this request
	}
	for _, supported := range response.ApiKeys {
		newest, known := c.settings.versions.LookupMaxKeyVersion(supported.ApiKey)
		key := kmsg.Key(supported.ApiKey)
		if known && newest < supported.MinVersion && (key == kmsg.Produce || key == kmsg.Fetch) {
			return fmt.Errorf("version is %s, but the broker %s is too new for the %s requests of that release: remove the setting version", c.settings.Version, address, key.Name())
		}
	}
	return nil
}
