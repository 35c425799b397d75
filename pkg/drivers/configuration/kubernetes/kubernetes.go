// Package kubernetes is the driver of configuration.kubernetes, which reads a ConfigMap. The driver
// of the component library links the whole Kubernetes client, which is larger than all other
// drivers together.
package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"time"

	contrib "github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kit "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccount"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// watchTime is how long one watch takes. Then the next one begins where it ended.
const watchTime = 5 * time.Minute

type settings struct {
	ConfigMapName  string `mapstructure:"configMapName"`
	KubeconfigPath string `mapstructure:"kubeconfigPath"`
	// ResyncPeriod has no effect: a watch misses no change.
	ResyncPeriod string `mapstructure:"resyncPeriod"`
}

type driver struct {
	account serviceaccount.Account
	client  *serviceaccount.Client
	name    string // of the ConfigMap
}

// New returns the driver.
func New(logger.Logger) configuration.Driver { return &driver{account: serviceaccount.OfPod()} }

// Init reads the component's metadata. It does not connect to the API server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) (err error) {
	var s settings
	if err := kit.DecodeMetadata(m.Properties, &s); err != nil {
		return err
	}
	if s.ConfigMapName == "" {
		return errors.New("metadata configMapName is missing: write the name of a ConfigMap in the app's namespace")
	}
	if s.KubeconfigPath != "" {
		return errors.New("metadata kubeconfigPath is not supported: the component uses the service account of its pod")
	}
	if err := serviceaccount.CheckName("ConfigMap", s.ConfigMapName); err != nil {
		return err
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	d.name = s.ConfigMapName
	d.client, err = d.account.Open()
	return err
}

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.ConfigurationStoreType) // fails only without a struct
	return names
}

// Close closes the connections.
func (d *driver) Close() error {
	if d.client != nil {
		d.client.Close()
	}
	return nil
}

// configMap is a ConfigMap of Kubernetes.
type configMap struct {
	Metadata   struct{ ResourceVersion string }
	Data       map[string]string
	BinaryData map[string]string // in base64
}

func (c configMap) items() configuration.Items {
	items := make(configuration.Items, len(c.Data)+len(c.BinaryData))
	for key, value := range c.Data {
		items[key] = &contrib.Item{Value: value, Version: c.Metadata.ResourceVersion, Metadata: map[string]string{}}
	}
	for key, value := range c.BinaryData {
		items[key] = &contrib.Item{Value: value, Version: c.Metadata.ResourceVersion, Metadata: map[string]string{"encoding": "base64"}}
	}
	return items
}

func (d *driver) request(ctx context.Context, verb string, query url.Values) (io.ReadCloser, error) {
	query.Set("fieldSelector", "metadata.name="+d.name)
	return d.client.Get(ctx, d.client.Namespace, "configmaps", query, verb, "configmaps")
}

// read returns the items of the ConfigMap, or none if it does not exist, and the version from which
// to watch.
func (d *driver) read(ctx context.Context) (configuration.Items, string, error) {
	response, err := d.request(ctx, "list", url.Values{})
	if err != nil {
		return nil, "", err
	}
	defer response.Close()
	var list struct {
		Metadata struct{ ResourceVersion string }
		Items    []configMap
	}
	if err := json.NewDecoder(response).Decode(&list); err != nil {
		return nil, "", err
	}
	if len(list.Items) == 0 {
		return nil, list.Metadata.ResourceVersion, nil
	}
	return list.Items[0].items(), list.Metadata.ResourceVersion, nil
}

// Get implements configuration.Driver.
func (d *driver) Get(ctx context.Context, req *contrib.GetRequest) (*contrib.GetResponse, error) {
	items, _, err := d.read(ctx)
	return &contrib.GetResponse{Items: only(items, req.Keys)}, err
}

// only removes the items with other keys, if there are keys.
func only(items configuration.Items, keys []string) configuration.Items {
	maps.DeleteFunc(items, func(key string, _ *contrib.Item) bool { return len(keys) > 0 && !slices.Contains(keys, key) })
	return items
}

// Watch implements configuration.Driver. It has one connection.
func (d *driver) Watch(ctx context.Context, req *contrib.SubscribeRequest, watching func(), changed func(configuration.Items)) error {
	old, version, err := d.read(ctx)
	if err != nil {
		return err
	}
	watching()
	for err == nil {
		version, err = d.watch(ctx, version, func(items configuration.Items, current string) {
			if changes := only(difference(old, items, current), req.Keys); len(changes) > 0 {
				changed(changes)
			}
			old = items
		})
	}
	return err
}

// watch passes each version of the ConfigMap. It returns the last version when the API server ends
// the watch.
func (d *driver) watch(ctx context.Context, version string, pass func(items configuration.Items, version string)) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, watchTime+time.Minute)
	defer cancel()
	response, err := d.request(ctx, "watch", url.Values{
		"watch": {"1"}, "resourceVersion": {version}, "allowWatchBookmarks": {"true"}, "timeoutSeconds": {strconv.Itoa(int(watchTime.Seconds()))},
	})
	if err != nil {
		return "", err
	}
	defer response.Close()
	for changes := json.NewDecoder(response); ; {
		var c struct {
			Type   string
			Object struct {
				configMap
				Code    int // of an error
				Message string
			}
		}
		err := changes.Decode(&c)
		if errors.As(err, new(*json.SyntaxError)) {
			return "", fmt.Errorf("the response to a watch is not that of an API server: %w", err)
		}
		if err != nil {
			return version, ctx.Err() // the end of the response, or of the connection
		}
		version = cmp.Or(c.Object.Metadata.ResourceVersion, version)
		switch c.Type {
		case "ADDED", "MODIFIED":
			pass(c.Object.items(), version)
		case "DELETED":
			pass(nil, version)
		case "ERROR":
			return "", &serviceaccount.Refusal{Status: c.Object.Code, Message: cmp.Or(c.Object.Message, "the watch failed")}
		}
	}
}

// difference returns the new items whose values differ from the old ones, and those that are gone.
func difference(old, current configuration.Items, version string) configuration.Items {
	changes := make(configuration.Items)
	for key, item := range current {
		if before := old[key]; before == nil || before.Value != item.Value {
			changes[key] = item
		}
	}
	for key := range old {
		if current[key] == nil {
			changes[key] = &contrib.Item{Version: version, Metadata: map[string]string{"deleted": "true"}}
		}
	}
	return changes
}
