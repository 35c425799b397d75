package httpapi

import (
	"strconv"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// maxSeries limits the number of label sets of a metric, because callers choose the paths.
// Above it, requests are counted with an empty path label.
const maxSeries = 1000

// manySeries is the number of label sets at which the user is warned. Each adds up to 14 KB to a scrape.
const manySeries = 300

type seriesKey struct {
	method, path string
	status       int
}

// labeler returns the method, the path and the status with which a metric counts a request.
type labeler func(metric string) []string

// seriesCache holds the metrics of each label set, because looking them up is slow.
type seriesCache[S any] struct {
	create func(labeler) *S
	// warn is called with the lock held, when a path has given a metric manySeries label sets.
	warn func(metric, path string)

	mu    sync.RWMutex
	rules telemetry.RelabelRules
	all   map[seriesKey]*S              // by the labels before the rules
	used  map[string]map[seriesKey]bool // the labels after the rules, by metric
}

func (c *seriesCache[S]) setRules(rules telemetry.RelabelRules) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.rules)+len(rules) > 0 {
		c.rules, c.all = rules, nil
	}
}

func (c *seriesCache[S]) get(key seriesKey) *S {
	c.mu.RLock()
	s := c.all[key]
	c.mu.RUnlock()
	if s != nil {
		return s
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	full := len(c.all) >= maxSeries
	if full && len(c.rules) == 0 {
		key.path = ""
	}
	if s = c.all[key]; s != nil {
		return s
	}
	key.path = strings.Clone(key.path) // a substring would keep the whole URL in memory
	s = c.create(func(metric string) []string { return c.labels(metric, key) })
	if c.all == nil {
		c.all = make(map[seriesKey]*S)
	}
	if !full || key.path == "" {
		c.all[key] = s
	}
	return s
}

// labels applies the rules and the limit of a metric. The caller holds the lock.
func (c *seriesCache[S]) labels(metric string, key seriesKey) []string {
	key.path = c.rules.Value(metric, "path", strings.ToValidUTF8(key.path, "\uFFFD"))
	if c.used == nil {
		c.used = make(map[string]map[seriesKey]bool)
	}
	switch used := c.used[metric]; {
	case used == nil:
		c.used[metric] = map[seriesKey]bool{key: true}
	case used[key]:
	case len(used) < maxSeries:
		used[key] = true
		if len(used) == manySeries {
			c.warn(metric, key.path)
		}
	default:
		key.path = ""
	}
	return []string{key.method, key.path, strconv.Itoa(key.status)}
}
