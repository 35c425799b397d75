// Package postgresql is the driver of configuration.postgresql. It reads with the driver of the
// component library, whose subscriptions
//
//   - end without a word when the server closes the connection;
//   - take the connections that reads need, so that a few of them block the reads;
//   - report the old value of an item that was deleted.
package postgresql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	auth "github.com/dapr/components-contrib/common/authentication/postgresql"
	contrib "github.com/dapr/components-contrib/configuration"
	library "github.com/dapr/components-contrib/configuration/postgres"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kit "github.com/dapr/kit/metadata"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/runtime/configuration"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

// heartbeat is how long a connection may be silent before the server must answer a query.
const heartbeat = 15 * time.Second

// channelName is the setting with the name of the channel that reports changes.
const channelName = "pgNotifyChannel"

type driver struct {
	configuration.Driver
	log logger.Logger
	settings
	config *pgxpool.Config // for the connections that report changes
}

type settings struct {
	auth.PostgresAuthMetadata `mapstructure:",squash"`
	Channel                   string `mapstructure:"notifyChannel" mapstructurealiases:"pgNotifyChannel"`
}

// New returns the driver.
func New(l logger.Logger) configuration.Driver {
	return &driver{Driver: configuration.FromLibrary(library.NewPostgresConfigurationStore(l)), log: l}
}

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) error {
	if err := d.Driver.Init(ctx, m); err != nil {
		return err
	}
	if err := kit.DecodeMetadata(m.Properties, &d.settings); err != nil {
		return err
	}
	err := d.InitWithMetadata(m.Properties, auth.InitWithMetadataOpts{AzureADEnabled: true, AWSIAMEnabled: true})
	if err == nil {
		d.config, err = d.GetPgxPoolConfig()
	}
	return err
}

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() metadata.MetadataMap {
	return d.Driver.(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}

// allowedKey matches the keys that the library's driver takes.
var allowedKey = regexp.MustCompile(`^[a-zA-Z0-9./_]*$`)

// CheckKey implements keyrule.Checker.
func (*driver) CheckKey(key string) error {
	if !allowedKey.MatchString(key) {
		return keyrule.Errorf("a key must have only letters of ASCII, digits, dots, slashes and underscores")
	}
	return nil
}

// Get implements configuration.Driver.
func (d *driver) Get(ctx context.Context, req *contrib.GetRequest) (*contrib.GetResponse, error) {
	// The driver would look for an item with this name.
	maps.DeleteFunc(req.Metadata, func(name, _ string) bool { return strings.EqualFold(name, channelName) })
	return d.Driver.Get(ctx, req)
}

// Watch implements configuration.Driver. It has one connection.
func (d *driver) Watch(ctx context.Context, req *contrib.SubscribeRequest, watching func(), changed func(configuration.Items)) error {
	if d.UseAWSIAM { // the library does not export how it signs in
		return d.Driver.Watch(ctx, req, watching, changed)
	}
	channel := d.Channel
	for name, value := range req.Metadata {
		if channel == "" && strings.EqualFold(name, channelName) {
			channel = value
		}
	}
	if channel == "" {
		return errors.New("the component has no notifyChannel: set it to the name in the pg_notify of your trigger")
	}
	config := d.config.ConnConfig.Copy()
	if d.config.BeforeConnect != nil {
		if err := d.config.BeforeConnect(ctx, config); err != nil {
			return err
		}
	}
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if _, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{channel}.Sanitize()); err != nil {
		return fmt.Errorf("listen to the channel %s: %w", channel, err)
	}
	watching()
	for {
		notification, err := wait(ctx, conn)
		switch {
		case err != nil:
			return err
		case notification == nil:
			continue
		}
		key, err := keyOf(notification.Payload)
		if err != nil {
			d.log.Warnf("a message in the channel %s is left out: %v", channel, err)
			continue
		}
		if len(req.Keys) > 0 && !slices.Contains(req.Keys, key) {
			continue
		}
		request := new(contrib.GetRequest) // other keys can only be read together with all
		if allowedKey.MatchString(key) {
			request.Keys = []string{key}
		}
		resp, err := d.Get(ctx, request)
		if err != nil {
			return err
		}
		changed(configuration.Items{key: resp.Items[key]})
	}
}

// wait returns the next notification, or nil if the connection is silent and the server answers.
func wait(ctx context.Context, conn *pgx.Conn) (*pgconn.Notification, error) {
	limited, cancel := context.WithTimeout(ctx, heartbeat)
	defer cancel()
	notification, err := conn.WaitForNotification(limited)
	if err == nil || limited.Err() == nil || ctx.Err() != nil {
		return notification, err
	}
	answer, cancel := context.WithTimeout(ctx, heartbeat)
	defer cancel()
	return nil, conn.Ping(answer)
}

// keyOf returns the key in a message such as {"data": {"key": "colour", "value": "blue"}}.
func keyOf(payload string) (string, error) {
	var message struct{ Data struct{ Key string } } // json ignores the case of names
	if err := json.Unmarshal([]byte(payload), &message); err != nil {
		return "", fmt.Errorf("it is not JSON: %w", err)
	}
	if message.Data.Key == "" {
		return "", errors.New(`it has no data.key: write {"data": row_to_json(NEW)} in your trigger`)
	}
	return message.Data.Key, nil
}
