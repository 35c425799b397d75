package driver

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// maxWindow is how many keys a KeyPager keeps in memory. A longer listing reads all of the database's keys again
	// for each further window.
	maxWindow = 100_000
	// keepWindow is how long a KeyPager keeps these keys after the last request for a page.
	keepWindow = time.Minute
)

// KeyDump calls visit for each key of a database, in any order. It may leave out the keys without the prefix.
type KeyDump func(ctx context.Context, prefix string, visit func(key string)) error

// KeyPager makes sorted pages for a database that can only send all its keys at once. To bound its memory, it keeps a
// window of the next keys, and requests another dump when the pages have passed that window. The zero value is ready
// for concurrent use.
type KeyPager struct {
	mu     sync.Mutex // is held during a dump, so that an older window never replaces a newer one
	window window
	expiry *time.Timer
}

// window has the first keys with a prefix that come after a key.
type window struct {
	prefix, after string
	keys          []string
	more          bool // further keys follow
}

// Page does the work of KeyScanner.ScanKeys. A token is the last key of its page.
func (p *KeyPager) Page(ctx context.Context, r ScanRequest, dump KeyDump) (page ScanPage, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.Token == "" || len(p.window.rest(r)) == 0 {
		if p.window, err = readWindow(ctx, r, dump); err != nil {
			return ScanPage{}, err
		}
	}
	if p.expiry != nil {
		p.expiry.Stop()
	}
	rest := p.window.rest(r)
	for _, key := range rest[:min(len(rest), r.Limit)] {
		page.Keys = append(page.Keys, ScannedKey{Name: key})
	}
	if len(page.Keys) == len(rest) && !p.window.more {
		p.window = window{}
		return page, nil
	}
	page.Token = rest[len(page.Keys)-1]
	p.expiry = time.AfterFunc(keepWindow, p.forget)
	return page, nil
}

func (p *KeyPager) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window = window{}
}

// rest returns the keys that follow the request's token, or none if the window belongs to another listing.
func (w *window) rest(r ScanRequest) []string {
	if r.Prefix != w.prefix || r.Token < w.after {
		return nil
	}
	next, _ := slices.BinarySearch(w.keys, r.Token+"\x00")
	return w.keys[next:]
}

func readWindow(ctx context.Context, r ScanRequest, dump KeyDump) (window, error) {
	w := window{prefix: r.Prefix, after: r.Token}
	err := dump(ctx, r.Prefix, func(key string) {
		isBeyond := w.more && key > w.keys[maxWindow-1]
		if key <= w.after || isBeyond || !strings.HasPrefix(key, w.prefix) {
			return
		}
		w.keys = append(w.keys, key)
		if len(w.keys) == 2*maxWindow {
			w.trim()
		}
	})
	if err != nil {
		return window{}, err
	}
	w.trim()
	return w, nil
}

// trim sorts the keys, and drops those beyond maxWindow.
func (w *window) trim() {
	slices.Sort(w.keys)
	w.keys = slices.Compact(w.keys)
	if len(w.keys) > maxWindow {
		w.keys = slices.Delete(w.keys, maxWindow, len(w.keys))
		w.more = true
	}
}
