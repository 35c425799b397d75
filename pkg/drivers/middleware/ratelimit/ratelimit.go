// Package ratelimit limits the requests per second of each caller and path. The library's driver
// does the same, but keeps every path that it has seen in memory.
package ratelimit

import (
	"context"
	"fmt"
	"hash/maphash"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/middleware"
	"github.com/dapr/kit/logger"
	"golang.org/x/time/rate"
)

const (
	setting     = "maxRequestsPerSecond"
	defaultRate = 100
	// maxBuckets limits the memory. Above it, new callers and paths share one bucket.
	maxBuckets = 100_000
)

// New returns a middleware that is not configured yet.
func New(logger.Logger) contrib.Middleware { return middleware{} }

type middleware struct{}

// GetComponentMetadata lists the settings.
func (middleware) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{setting: metadata.MetadataField{Type: "float64"}}
}

// GetHandler implements contrib.Middleware.
func (middleware) GetHandler(_ context.Context, m contrib.Metadata) (func(http.Handler) http.Handler, error) {
	perSecond := float64(defaultRate)
	if text, _ := m.GetProperty(setting); text != "" {
		var err error
		if perSecond, err = strconv.ParseFloat(text, 64); err != nil || !(perSecond > 0 && perSecond <= 1e9) {
			return nil, fmt.Errorf("%s is %q: use a number greater than 0, such as 100", setting, text)
		}
	}
	l := newLimiter(perSecond)
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			left, ok := l.take(caller(r)+"|"+r.URL.Path, time.Now())
			h := w.Header()
			h.Set("Ratelimit-Limit", strconv.FormatFloat(perSecond, 'f', 0, 64))
			h.Set("Ratelimit-Remaining", strconv.Itoa(left))
			h.Set("Ratelimit-Reset", "1")
			if !ok {
				http.Error(w, "You have reached maximum request limit.", http.StatusTooManyRequests)
				return
			}
			next.ServeHTTP(w, r)
		})
	}, nil
}

// limiter has a token bucket for each caller and path. A bucket that was not used for a while is
// full, so it can be forgotten.
type limiter struct {
	limit  rate.Limit
	burst  int
	refill time.Duration // fills an empty bucket

	mu          sync.Mutex
	seed        maphash.Seed
	recent, old map[uint64]*rate.Limiter // by the hash of caller and path
	since       time.Time                // the age of recent
}

func newLimiter(perSecond float64) *limiter {
	burst := int(max(1, perSecond))
	const century = 100 * 365 * 24 * 60 * 60 // a Duration overflows after three
	refill := time.Duration(min(float64(burst)/perSecond, century) * float64(time.Second))
	return &limiter{limit: rate.Limit(perSecond), burst: burst, refill: refill, seed: maphash.MakeSeed(), recent: make(map[uint64]*rate.Limiter)}
}

// take uses one request and returns how many are left, or false if there was none.
func (l *limiter) take(name string, now time.Time) (left int, ok bool) {
	key := maphash.String(l.seed, name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.since) >= l.refill { // nothing in old was used since then
		l.old, l.recent, l.since = l.recent, make(map[uint64]*rate.Limiter), now
	}
	if l.recent[key] == nil && len(l.recent) >= maxBuckets {
		key = 0
	}
	bucket := l.recent[key]
	if bucket == nil {
		if bucket = l.old[key]; bucket == nil {
			bucket = rate.NewLimiter(l.limit, l.burst)
		}
		l.recent[key] = bucket
	}
	ok = bucket.AllowN(now, 1)
	return int(bucket.TokensAt(now)), ok
}

// caller returns the address of the caller. A proxy gives it in a header. Addresses of one IPv6
// network count as one caller.
func caller(r *http.Request) string {
	address := r.Header.Get("X-Real-Ip")
	if forwarded := r.Header.Get("X-Forwarded-For"); forwarded != "" {
		address = forwarded[strings.LastIndexByte(forwarded, ',')+1:]
	}
	if address = strings.TrimSpace(address); address == "" {
		address = r.RemoteAddr
		if host, _, err := net.SplitHostPort(address); err == nil {
			address = host
		}
	}
	if ip, err := netip.ParseAddr(address); err == nil && ip.Is6() && !ip.Is4In6() {
		if network, err := ip.WithZone("").Prefix(64); err == nil {
			return network.Addr().String()
		}
	}
	return address
}
