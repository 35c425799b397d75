package cronjob

import (
	"context"
	"fmt"
	"strings"

	contrib "github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/bindings/cron"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kitstrings "github.com/dapr/kit/strings"
)

// The settings that the library's driver lacks.
const (
	oncePerApp     = "oncePerApp"
	collapseMissed = "collapseMissed"
)

// driver is the library's driver of cron bindings, with our settings.
type driver struct{ contrib.InputBinding }

// NewDriver returns a driver that lists and checks the settings of a cron binding. The block makes its events.
func NewDriver(log logger.Logger) contrib.InputBinding { return driver{library.NewCron(log)} }

// Init implements contrib.InputBinding.
func (d driver) Init(ctx context.Context, m contrib.Metadata) error {
	if _, err := ModeOf(m.Properties); err != nil {
		return err
	}
	return d.InputBinding.Init(ctx, m)
}

// GetComponentMetadata lists the settings.
func (driver) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{"schedule": {Type: "string"}, oncePerApp: {Type: "bool"}, collapseMissed: {Type: "bool"}}
}

// Mode says how a cron binding fires.
type Mode struct{ OncePerApp, CollapseMissed bool }

// ModeOf reads the mode from a component's metadata. The error names the wrong setting.
func ModeOf(properties map[string]string) (m Mode, err error) {
	if m.OncePerApp, err = boolean(properties, oncePerApp); err != nil {
		return m, err
	}
	if m.CollapseMissed, err = boolean(properties, collapseMissed); err != nil {
		return m, err
	}
	if m.CollapseMissed && !m.OncePerApp {
		return m, fmt.Errorf("metadata %s needs %s, because the timer of a single replica skips missed ticks", collapseMissed, oncePerApp)
	}
	return m, nil
}

// boolean refuses a misspelled "true", which would run the work in every replica.
func boolean(properties map[string]string, name string) (bool, error) {
	text, _ := metadata.GetMetadataProperty(properties, name)
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "", "false", "no", "off", "0":
		return false, nil
	}
	if !kitstrings.IsTruthy(text) {
		return false, fmt.Errorf(`metadata %s %q is not known: use "true" or "false"`, name, text)
	}
	return true, nil
}
