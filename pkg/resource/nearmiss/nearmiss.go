// Package nearmiss warns of names in the metadata of requests that nearly match one that the sidecar reads. It cannot
// refuse them, because drivers and subscribers get metadata with any name.
package nearmiss

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

const (
	// maxName is the length of the longest name that is compared, in bytes.
	maxName = 64
	// maxSeen is how many names a Checker remembers. Then it begins again.
	maxSeen = 1000
	// maxWarnings is how many warnings a Checker logs at once. After that, it logs one a minute.
	maxWarnings = 20
)

// Names are those that the sidecar reads in one kind of request.
type Names struct {
	// Of names the place, such as "the metadata of a publish".
	Of string
	// Exact must have this case, and AnyCase need not.
	Exact, AnyCase []string
}

// Checker warns once of each spelling. It is safe for concurrent use. A nil Checker checks nothing.
type Checker struct {
	names Names
	log   *slog.Logger
	// comparisons limits the CPU time for callers whose names are always new.
	comparisons, warnings *rate.Limiter

	mu   sync.RWMutex
	seen map[string]bool
}

// New returns a Checker that writes to log.
func New(log *slog.Logger, names Names) *Checker {
	return &Checker{
		names: names, log: log, seen: make(map[string]bool),
		comparisons: rate.NewLimiter(100, maxSeen), warnings: rate.NewLimiter(rate.Every(time.Minute), maxWarnings),
	}
}

// Check checks the names in the metadata of a request.
func (c *Checker) Check(metadata map[string]string) {
	for name := range metadata {
		c.CheckName(name)
	}
}

// CheckName checks one name.
func (c *Checker) CheckName(name string) {
	if c == nil || len(name) > maxName || slices.Contains(c.names.Exact, name) {
		return
	}
	c.mu.RLock()
	seen := c.seen[name]
	c.mu.RUnlock()
	if seen || !c.comparisons.Allow() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if meant := c.names.Meant(name); meant != "" {
		if c.seen[name] || !c.warnings.Allow() {
			return
		}
		c.log.Warn(fmt.Sprintf("%s has %q, which means nothing to the sidecar; did you mean %s?", c.names.Of, name, meant))
	}
	if len(c.seen) == maxSeen {
		clear(c.seen)
	}
	c.seen[strings.Clone(name)] = true
}

var separators = strings.NewReplacer("_", "", "-", "", ".", "", " ", "")

// Meant returns the name of which this one is a misspelling, or "".
func (n Names) Meant(name string) string {
	if slices.Contains(n.Exact, name) || slices.ContainsFunc(n.AnyCase, func(known string) bool { return strings.EqualFold(known, name) }) {
		return ""
	}
	// The prefix belongs only into the query of an HTTP request.
	plain := separators.Replace(strings.TrimPrefix(name, "metadata."))
	near := slices.DeleteFunc(slices.Concat(n.Exact, n.AnyCase), func(known string) bool { return !nearest.IsTypo(plain, separators.Replace(known)) })
	if len(near) == 0 {
		return ""
	}
	distance := func(known string) int {
		return nearest.Distance(strings.ToLower(plain), strings.ToLower(separators.Replace(known)))
	}
	return slices.MinFunc(near, func(a, b string) int { return distance(a) - distance(b) })
}
