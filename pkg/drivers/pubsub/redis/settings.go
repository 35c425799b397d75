package redis

import (
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const (
	standardConcurrency = 10
	standardQueueDepth  = 20
)

// settings holds the component's pub/sub options. Package redisclient reads the connection options.
type settings struct {
	consumerID string
	// timeout and interval are processingTimeout and redeliverInterval. Unless timeoutChosen, timeout is that of Dapr's
	// sidecars, and limits only how long those may keep an event.
	timeout, interval time.Duration
	timeoutChosen     bool
	// concurrency and queueDepth are 0 unless the user has chosen them.
	concurrency, queueDepth int
	mode                    contrib.ConcurrencyMode
	// maxLen and ttl are maxLenApprox and streamTTL. 0 means no limit.
	maxLen int
	ttl    time.Duration
	// retentionChosen says that the user has set one of them, so the driver deletes no event of an app by itself.
	retentionChosen bool
}

// decode returns the settings of the broker, and the properties that are left for the connection.
func decode(properties map[string]string) (s settings, connection map[string]string, err error) {
	s.consumerID = broker.Setting(properties, contrib.RuntimeConsumerIDKey)
	s.mode = contrib.ConcurrencyMode(broker.Setting(properties, contrib.ConcurrencyKey))
	s.timeoutChosen = broker.Setting(properties, "processingTimeout") != ""
	s.retentionChosen = broker.Setting(properties, "maxLenApprox") != "" || broker.Setting(properties, "streamTTL") != ""
	connection = maps.Clone(properties)
	remove := func(field string) { // the client would refuse some values that are valid here
		maps.DeleteFunc(connection, func(name, _ string) bool { return strings.EqualFold(name, field) })
	}
	for _, f := range []struct {
		name     string
		value    *time.Duration
		standard time.Duration
	}{{"processingTimeout", &s.timeout, time.Minute}, {"redeliverInterval", &s.interval, time.Second}, {"streamTTL", &s.ttl, 0}} {
		*f.value, err = duration(properties, f.name, f.standard)
		if err != nil {
			return s, nil, err
		}
		remove(f.name)
	}
	for _, f := range []struct {
		name  string
		value *int
	}{{"concurrency", &s.concurrency}, {"queueDepth", &s.queueDepth}, {"maxLenApprox", &s.maxLen}} {
		*f.value, err = count(properties, f.name)
		if err != nil {
			return s, nil, err
		}
		remove(f.name)
	}
	return s, connection, nil
}

// duration reads a time with a unit, a number of days such as 30d, or a number of milliseconds.
func duration(properties map[string]string, field string, standard time.Duration) (time.Duration, error) {
	value := broker.Setting(properties, field)
	if value == "" {
		return standard, nil
	}
	unit := time.Millisecond
	digits, inDays := strings.CutSuffix(value, "d")
	if inDays {
		unit = 24 * time.Hour
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err == nil && n >= 0 {
		return time.Duration(min(n, math.MaxInt64/int64(unit))) * unit, nil
	}
	d, err := schedule.ParseDuration(value)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%s is %q: write a time, such as 15s", field, value)
	}
	return d, nil
}

// count reads a whole number. A missing or negative one is 0.
func count(properties map[string]string, field string) (int, error) {
	value := broker.Setting(properties, field)
	if value == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(value)
	if err != nil {
		return 0, fmt.Errorf("%s is %q: write a whole number, such as 100", field, value)
	}
	return max(n, 0), nil
}
