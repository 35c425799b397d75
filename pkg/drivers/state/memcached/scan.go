package memcached

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// dumpCommand walks the hash table. With "all", the server walks its LRU lists, and misses the items that move meanwhile.
const dumpCommand = "lru_crawler metadump hash"

// busyPause is the wait for a server's only crawler, which also removes expired items.
const busyPause = 50 * time.Millisecond

var errBusy = errors.New("the server's crawler is busy: try again")

// ScanKeys implements driver.KeyScanner.
func (s *store) ScanKeys(ctx context.Context, r driver.ScanRequest) (page driver.ScanPage, err error) {
	err = s.connected.Do(ctx, mayBeLost, func(d *servers) (err error) {
		page, err = s.pager.Page(ctx, r, d.dump)
		return err
	})
	return page, err
}

// dump is a driver.KeyDump.
func (s *servers) dump(ctx context.Context, _ string, visit func(string)) error {
	return s.selector.Each(func(server net.Addr) error {
		for {
			err := s.call(ctx, server, dumpCommand, func(lines *bufio.Scanner) error { return readDump(lines, visit) })
			if err == nil {
				return nil
			}
			if !errors.Is(err, errBusy) || !backoff.Sleep(ctx, busyPause) {
				return fmt.Errorf("%s on %s: %w", dumpCommand, server, err)
			}
		}
	})
}

// readDump reads lines such as "key=app%7C%7Ccart exp=-1 la=1700000000", up to "END".
func readDump(lines *bufio.Scanner, visit func(string)) error {
	for lines.Scan() {
		line := lines.Text()
		first, _, _ := strings.Cut(line, " ")
		escaped, isItem := strings.CutPrefix(first, "key=")
		switch {
		case line == "END":
			return nil
		case first == "BUSY", strings.HasPrefix(line, "ERROR locked"):
			return errBusy
		case !isItem:
			return fmt.Errorf("the response is %.100q: use a current memcached 1.6, without a proxy, --disable-dumping or no_lru_crawler", line)
		}
		key, err := url.PathUnescape(escaped)
		if err != nil {
			return err
		}
		visit(key)
	}
	return cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
}
