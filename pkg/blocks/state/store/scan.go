package store

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// This file finds the rows of one app in a database that other apps may share.

const (
	// ScanPage is how many keys a scan lists at a time.
	ScanPage = 1000
	// scanBytes is about the size of a page of rows.
	scanBytes = 1 << 20
	// ScanReads limits the rows of one bulk read, whose sizes are unknown beforehand.
	ScanReads = 100
)

// OwnerRow and the other two are the reserved keys of package actor/fenced. On Redis Cluster, a hash tag can follow the first two.
const OwnerRow, journalRow, prefixRow = "__dapr_owner", "__dapr_journal", "__dapr_prefix"

// AppRow is a stored row, with the parts of its key.
type AppRow struct {
	driver.Row
	// ActorType and ActorID are empty for a value of the app.
	ActorType, ActorID string
	// Name is the key without its prefix.
	Name string
}

// RowScan is one pass over the app's rows in a store.
type RowScan struct {
	Store *Store
	// isID caches whether a prefix of keys, APP||TYPE||TEXT, ends within the ID of an actor.
	isID map[string]bool
	// SkippedActorRows counts the rows of actors in a store without actorStateStore.
	SkippedActorRows int
	// OtherNamespaceRows counts the rows of the workflows that the same app ID has in other namespaces.
	OtherNamespaceRows int
	// OtherNamespaces has some of the namespaces in which the same app ID has left workflows or notes.
	OtherNamespaces []string
}

// NewScan returns a scan that has read nothing yet.
func (s *Store) NewScan() *RowScan {
	return &RowScan{Store: s, isID: make(map[string]bool)}
}

// ScanRows calls visit with pages of the app's values, and of its actors' rows if the store is theirs. visit may block
// and write. A row can come twice, and one that is created meanwhile may be missed.
func (s *Store) ScanRows(ctx context.Context, visit func([]AppRow) error) error {
	return s.NewScan().Rows(ctx, visit)
}

// ActorNamespace returns the namespace in the app's reserved actor types.
func (s *Store) ActorNamespace() string { return cmp.Or(s.Namespace, "default") }

// prefixes returns the fewest prefixes that cover the app's rows, because some databases read all rows for each.
func (c *RowScan) prefixes() []string {
	actors := c.Store.AppID + Separator
	if !c.Store.ForActors || strings.HasPrefix(actors, c.Store.Prefix) {
		return []string{c.Store.Prefix}
	}
	return []string{c.Store.Prefix, actors}
}

// Rows calls visit with pages of rows, as Store.ScanRows describes.
func (c *RowScan) Rows(ctx context.Context, visit func([]AppRow) error) error {
	if reader := c.Store.Can.RowReader; reader != nil {
		return c.rowsOfReader(ctx, reader, visit)
	}
	reads := 1
	return c.Keys(ctx, func(keys []AppRow) error {
		for len(keys) > 0 {
			n := min(reads, len(keys))
			rows, size, err := c.WithValues(ctx, keys[:n])
			if err != nil {
				return err
			}
			if err := visit(rows); err != nil {
				return err
			}
			// The next rows probably have the same size. For example, 8 rows with 4 MiB in all lead to reads of 2.
			reads = min(max(n*scanBytes/(size+1), 1), 8*n, ScanReads)
			keys = keys[n:]
		}
		return nil
	})
}

func (c *RowScan) rowsOfReader(ctx context.Context, reader driver.RowReader, visit func([]AppRow) error) error {
	return c.pages(ctx, visit, func(prefix, from string) ([]driver.Row, string, error) {
		rows, err := outbound.Call(ctx, c.Store.Target, OpKeys, func(ctx context.Context) ([]driver.Row, error) {
			return reader.ReadRows(ctx, prefix, from, ScanPage, scanBytes)
		})
		if err != nil {
			return nil, "", stateerr.Keys(c.Store.Name, err)
		}
		if len(rows) == 0 {
			return nil, "", nil
		}
		return rows, rows[len(rows)-1].Key + "\x00", nil
	})
}

// Keys is Rows without values.
func (c *RowScan) Keys(ctx context.Context, visit func([]AppRow) error) error {
	return c.pages(ctx, visit, func(prefix, token string) ([]driver.Row, string, error) {
		page, err := c.Store.listStored(ctx, driver.ScanRequest{Prefix: prefix, Token: token, Limit: ScanPage})
		rows := make([]driver.Row, len(page.Keys))
		for i, key := range page.Keys {
			rows[i] = driver.Row{Key: key.Name, Partition: key.Partition}
		}
		return rows, page.Token, err
	})
}

// pages visits the app's rows among those that read returns. The first token and the one after the last page are empty.
func (c *RowScan) pages(ctx context.Context, visit func([]AppRow) error, read func(prefix, token string) ([]driver.Row, string, error)) error {
	for _, prefix := range c.prefixes() {
		for token, more := "", true; more; more = token != "" {
			stored, next, err := read(prefix, token)
			if err != nil {
				return err
			}
			rows, err := c.ownRows(ctx, stored)
			if err != nil {
				return err
			}
			if err := visit(rows); err != nil {
				return err
			}
			token = next
		}
	}
	return nil
}

// WithValues returns the rows that still exist, and the size of their values.
func (c *RowScan) WithValues(ctx context.Context, keys []AppRow) (rows []AppRow, size int, err error) {
	found, err := c.Store.readRawWith(ctx, rawRows(keys), map[string]string{driver.SkipForeign: "true"})
	for i, stored := range found {
		if stored == nil {
			continue
		}
		row := keys[i]
		row.Row = *stored
		rows = append(rows, row)
		size += len(row.Value)
	}
	return rows, size, err
}

func rawRows(rows []AppRow) []driver.Row {
	raw := make([]driver.Row, len(rows))
	for i := range rows {
		raw[i] = rows[i].Row
	}
	return raw
}

// ownRows splits the keys of the app's rows, and drops all other rows.
func (c *RowScan) ownRows(ctx context.Context, stored []driver.Row) ([]AppRow, error) {
	rows := make([]AppRow, 0, len(stored))
	for _, row := range stored {
		if name, ok := strings.CutPrefix(row.Key, c.Store.Prefix); ok && !strings.Contains(name, Separator) {
			if name != DatabaseKey && !IsNote(name) { // Both stay with their database, in clear text.
				rows = append(rows, AppRow{Row: row, Name: name})
			}
			continue
		}
		afterApp, ofApp := strings.CutPrefix(row.Key, c.Store.AppID+Separator)
		actorType, rest, _ := strings.Cut(afterApp, Separator)
		// The keys of an index in Redis have no separator after the type's.
		if !ofApp || actorType == "" || !strings.Contains(rest, Separator) {
			continue
		}
		c.seeNamespace(actorType, rest)
		if !c.Store.ForActors {
			if actorType != IdentityType {
				c.SkippedActorRows++
			}
			continue
		}
		if actorType != reservedactor.StoreType && reservedactor.IsForeign(c.Store.ActorNamespace(), c.Store.AppID, actorType) {
			c.OtherNamespaceRows++
			continue
		}
		typePrefix := strings.TrimSuffix(row.Key, rest)
		end, err := c.endOfID(ctx, &row, actorType, typePrefix)
		if err != nil {
			return nil, err
		}
		row.Partition = row.Key[:len(typePrefix)+end]
		rows = append(rows, AppRow{Row: row, ActorType: actorType, ActorID: rest[:end], Name: rest[end+len(Separator):]})
	}
	return rows, nil
}

// endOfID returns the length of ID in the key APP||TYPE||ID||KEY. Both ID and KEY may contain the separator.
func (c *RowScan) endOfID(ctx context.Context, row *driver.Row, actorType, typePrefix string) (int, error) {
	rest := row.Key[len(typePrefix):]
	if id, ok := strings.CutPrefix(row.Partition, typePrefix); ok && strings.HasPrefix(rest, id+Separator) {
		return len(id), nil
	}
	end := strings.Index(rest, Separator)
	if reservedactor.Is(actorType) {
		if tag := strings.LastIndex(rest, "{"+typePrefix); tag > end && strings.HasSuffix(rest, "}") {
			rest = rest[:tag]
		}
		return strings.LastIndex(rest, Separator), nil
	}
	for _, reserved := range [...]string{OwnerRow, journalRow, prefixRow} {
		id, tag, found := strings.Cut(rest, Separator+reserved)
		if found && (tag == "" || tag[0] == '{') {
			return len(id), nil
		}
	}
	for {
		next := strings.Index(rest[end+1:], Separator)
		if next < 0 {
			return end, nil
		}
		next += end + 1
		if inID, err := c.endsInID(ctx, typePrefix+rest[:next]); !inID {
			return end, err
		}
		end = next
	}
}

// endsInID reads the record in which package actor/fenced says who uses an ambiguous prefix.
func (c *RowScan) endsInID(ctx context.Context, prefix string) (bool, error) {
	key := prefix + Separator + prefixRow
	possible := c.Store.checkKey(key) == nil
	if inID, known := c.isID[prefix]; known || !possible {
		return inID, nil
	}
	found, err := c.Store.ReadRaw(ctx, []driver.Row{{Key: key, Partition: prefix}})
	if err != nil {
		return false, err
	}
	if len(c.isID) == ScanPage {
		clear(c.isID)
	}
	var record struct {
		Use string `json:"use"`
	}
	c.isID[prefix] = found[0] != nil && json.Unmarshal(found[0].Value, &record) == nil && record.Use == "id"
	return c.isID[prefix], nil
}

// BelongsToStore reports whether an actor's row describes the store, or the sidecars that use it.
func (r *AppRow) BelongsToStore() bool {
	return r.ActorType == reservedactor.StoreType || isOwnerRow(r.Name)
}
