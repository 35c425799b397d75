package memcached

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

const (
	// itemOverhead is what an item has beside its key and value, in bytes.
	itemOverhead = 59
	// smallItem is the lowest --max-item-size that a server accepts with its default chunk size, in bytes.
	smallItem = 512 << 10
)

// CheckWrite implements driver.WriteChecker.
func (s *store) CheckWrite(ctx context.Context, r *state.SetRequest) error {
	seconds, err := utils.ParseTTL64(r.Metadata)
	if err != nil {
		return err
	}
	if seconds != nil && *seconds > math.MaxInt32-time.Now().Unix() {
		return driver.KeyErrorf("a value must expire before 19 January 2038, or never")
	}
	value, err := utils.Marshal(r.Value, json.Marshal)
	size := len(r.Key) + len(value) + itemOverhead
	if err != nil || size <= smallItem {
		return err
	}
	var limit int
	err = s.connected.Do(ctx, mayBeLost, func(d *servers) (err error) {
		limit, err = d.maxItem(ctx, r.Key)
		return err
	})
	if err == nil && size > limit {
		return driver.KeyErrorf("a key and its value must fit into the server's --max-item-size of %d bytes, and these need %d", limit, size)
	}
	return err
}

// maxItem returns the limit of the key's server, in bytes.
func (s *servers) maxItem(ctx context.Context, key string) (limit int, err error) {
	server, err := s.selector.PickServer(key)
	if err != nil {
		return 0, err
	}
	var setting string
	err = s.call(ctx, server, "stats settings", func(lines *bufio.Scanner) error {
		for lines.Scan() {
			if !strings.HasPrefix(lines.Text(), "STAT ") {
				limit, err = strconv.Atoi(setting)
				return err
			}
			if text, ok := strings.CutPrefix(lines.Text(), "STAT item_size_max "); ok {
				setting = text
			}
		}
		return cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
	})
	if err != nil {
		return 0, fmt.Errorf("read item_size_max from %s: %w", server, err)
	}
	return limit, nil
}
