package jetstream

import (
	"cmp"
	"context"
	"encoding/base64"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// ScanKeys implements driver.KeyScanner.
func (s *store) ScanKeys(ctx context.Context, r driver.ScanRequest) (page driver.ScanPage, err error) {
	err = s.request(ctx, func(ctx context.Context) (err error) {
		page, err = s.pager.Page(ctx, r, s.dump)
		return err
	})
	return page, err
}

// dump is a driver.KeyDump. The client's ListKeys does not tell a complete list from an interrupted one.
//
// A stored dot can stand for "||" or for itself. After the app's prefix it is a dot, because the store has no actors.
func (s *store) dump(ctx context.Context, prefix string, visit func(string)) error {
	var appPrefix, storedPrefix string
	if app, _, ok := strings.Cut(prefix, "||"); ok {
		appPrefix, storedPrefix = app+"||", storedKey(app)+"."
	}
	watcher, err := s.bucket.Watch(ctx, storedPrefix+">", jetstream.MetaOnly(), jetstream.IgnoreDeletes())
	if err != nil {
		return err
	}
	complete := false
	// The channel closes when the watcher stops or ctx ends. The client's goroutine blocks unless it is drained.
	for entry := range watcher.Updates() {
		if entry == nil {
			complete = true
			_ = watcher.Stop() // The server also removes an unused consumer by itself.
			continue
		}
		// The comparison drops the keys that the app cannot read, such as the encoded ones of other apps.
		if key := appPrefix + decodePart(strings.TrimPrefix(entry.Key(), storedPrefix)); storedKey(key) == entry.Key() {
			visit(key)
		}
	}
	if !complete {
		return cmp.Or(ctx.Err(), errDisconnected)
	}
	return nil
}

// decodePart reverses storedKey for a key without "||".
func decodePart(part string) string {
	if text, ok := strings.CutPrefix(part, encoded); ok {
		if decoded, err := base64.RawURLEncoding.DecodeString(text); err == nil {
			return string(decoded)
		}
	}
	return part
}
