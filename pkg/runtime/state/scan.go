package state

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/keyscan"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/rawrow"
)

// This file finds the rows of one app in a database that other apps may share.

const (
	// scanBytes is about the size of a page of rows.
	scanBytes = 1 << 20
	// scanReads limits the rows of one bulk read, whose sizes are unknown beforehand.
	scanReads = 100
)

// The reserved keys of package actor/fenced. On Redis Cluster, a hash tag can follow the first two.
const ownerRow, journalRow, prefixRow = "__dapr_owner", "__dapr_journal", "__dapr_prefix"

// appRow is a stored row, with the parts of its key.
type appRow struct {
	rawrow.Row
	// actorType and actorID are empty for a value of the app.
	actorType, actorID string
	// name is the key without its prefix.
	name string
}

// rowScan is one pass over the app's rows in a store.
type rowScan struct {
	block *Block
	store *store
	// isID caches whether a prefix of keys, APP||TYPE||TEXT, ends within the ID of an actor.
	isID map[string]bool
	// skippedActorRows counts the rows of actors in a store without actorStateStore.
	skippedActorRows int
	// otherNamespaceRows counts the rows of the workflows that the same app ID has in other namespaces.
	otherNamespaceRows int
}

func (b *Block) newScan(s *store) *rowScan {
	return &rowScan{block: b, store: s, isID: make(map[string]bool)}
}

// scanRows calls visit with pages of the app's values, and of its actors' rows if the store is theirs. visit may block
// and write. A row can come twice, and one that is created meanwhile may be missed.
func (b *Block) scanRows(ctx context.Context, s *store, visit func([]appRow) error) error {
	return b.newScan(s).rows(ctx, visit)
}

// actorNamespace returns the namespace in the app's reserved actor types.
func (b *Block) actorNamespace() string { return cmp.Or(b.namespace, "default") }

// prefixes returns the fewest prefixes that cover the app's rows, because some databases read all rows for each.
func (c *rowScan) prefixes() []string {
	actors := c.block.appID + separator
	if !c.store.forActors || strings.HasPrefix(actors, c.store.prefix) {
		return []string{c.store.prefix}
	}
	return []string{c.store.prefix, actors}
}

func (c *rowScan) rows(ctx context.Context, visit func([]appRow) error) error {
	if reader, ok := c.store.driver.(rawrow.Reader); ok {
		return c.rowsOfReader(ctx, reader, visit)
	}
	reads := 1
	return c.keys(ctx, func(keys []appRow) error {
		for len(keys) > 0 {
			n := min(reads, len(keys))
			rows, size, err := c.withValues(ctx, keys[:n])
			if err != nil {
				return err
			}
			if err := visit(rows); err != nil {
				return err
			}
			// The next rows probably have the same size. For example, 8 rows with 4 MiB in all lead to reads of 2.
			reads = min(max(n*scanBytes/(size+1), 1), 8*n, scanReads)
			keys = keys[n:]
		}
		return nil
	})
}

func (c *rowScan) rowsOfReader(ctx context.Context, reader rawrow.Reader, visit func([]appRow) error) error {
	return c.pages(ctx, visit, func(prefix, from string) ([]rawrow.Row, string, error) {
		rows, err := outbound.Call(ctx, c.store.target, opKeys, func(ctx context.Context) ([]rawrow.Row, error) {
			return reader.ReadRows(ctx, prefix, from, scanPage, scanBytes)
		})
		if err != nil {
			return nil, "", errKeys(c.store.name, err)
		}
		if len(rows) == 0 {
			return nil, "", nil
		}
		return rows, rows[len(rows)-1].Key + "\x00", nil
	})
}

// keys is rows without values.
func (c *rowScan) keys(ctx context.Context, visit func([]appRow) error) error {
	return c.pages(ctx, visit, func(prefix, token string) ([]rawrow.Row, string, error) {
		page, err := c.store.listStored(ctx, keyscan.Request{Prefix: prefix, Token: token, Limit: scanPage})
		rows := make([]rawrow.Row, len(page.Keys))
		for i, key := range page.Keys {
			rows[i] = rawrow.Row{Key: key.Name, Partition: key.Partition}
		}
		return rows, page.Token, err
	})
}

// pages visits the app's rows among those that read returns. The first token and the one after the last page are empty.
func (c *rowScan) pages(ctx context.Context, visit func([]appRow) error, read func(prefix, token string) ([]rawrow.Row, string, error)) error {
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

// withValues returns the rows that still exist, and the size of their values.
func (c *rowScan) withValues(ctx context.Context, keys []appRow) (rows []appRow, size int, err error) {
	found, err := c.store.readRawWith(ctx, rawRows(keys), map[string]string{rawrow.SkipForeign: "true"})
	for i, stored := range found {
		if stored == nil {
			continue
		}
		row := keys[i]
		row.Row = stored.Row
		// A value of unknown type counts as JSON only if a query could match it. No query reads the rows of actors.
		if stored.untyped && row.actorType == "" {
			row.JSON = isDocument(row.Value)
		}
		rows = append(rows, row)
		size += len(row.Value)
	}
	return rows, size, err
}

func rawRows(rows []appRow) []rawrow.Row {
	raw := make([]rawrow.Row, len(rows))
	for i := range rows {
		raw[i] = rows[i].Row
	}
	return raw
}

// isDocument reports whether a value is an object or an array in JSON.
func isDocument(value []byte) bool {
	first := slices.IndexFunc(value, func(c byte) bool { return c > ' ' })
	return first >= 0 && (value[first] == '{' || value[first] == '[') && json.Valid(value)
}

// ownRows splits the keys of the app's rows, and drops all other rows.
func (c *rowScan) ownRows(ctx context.Context, stored []rawrow.Row) ([]appRow, error) {
	rows := make([]appRow, 0, len(stored))
	for _, row := range stored {
		if name, ok := strings.CutPrefix(row.Key, c.store.prefix); ok && !strings.Contains(name, separator) {
			if name != databaseKey { // The outbox's ID stays with its database, in clear text.
				rows = append(rows, appRow{Row: row, name: name})
			}
			continue
		}
		afterApp, ofApp := strings.CutPrefix(row.Key, c.block.appID+separator)
		actorType, rest, _ := strings.Cut(afterApp, separator)
		// The keys of an index in Redis have no separator after the type's.
		if !ofApp || actorType == "" || !strings.Contains(rest, separator) {
			continue
		}
		if !c.store.forActors {
			c.skippedActorRows++
			continue
		}
		if actorType != reservedactor.StoreType && reservedactor.IsForeign(c.block.actorNamespace(), c.block.appID, actorType) {
			c.otherNamespaceRows++
			continue
		}
		typePrefix := strings.TrimSuffix(row.Key, rest)
		end, err := c.endOfID(ctx, &row, actorType, typePrefix)
		if err != nil {
			return nil, err
		}
		row.Partition = row.Key[:len(typePrefix)+end]
		rows = append(rows, appRow{Row: row, actorType: actorType, actorID: rest[:end], name: rest[end+len(separator):]})
	}
	return rows, nil
}

// endOfID returns the length of ID in the key APP||TYPE||ID||KEY. Both ID and KEY may contain the separator.
func (c *rowScan) endOfID(ctx context.Context, row *rawrow.Row, actorType, typePrefix string) (int, error) {
	rest := row.Key[len(typePrefix):]
	if id, ok := strings.CutPrefix(row.Partition, typePrefix); ok && strings.HasPrefix(rest, id+separator) {
		return len(id), nil
	}
	end := strings.Index(rest, separator)
	if reservedactor.Is(actorType) {
		if tag := strings.LastIndex(rest, "{"+typePrefix); tag > end && strings.HasSuffix(rest, "}") {
			rest = rest[:tag]
		}
		return strings.LastIndex(rest, separator), nil
	}
	for _, reserved := range [...]string{ownerRow, journalRow, prefixRow} {
		id, tag, found := strings.Cut(rest, separator+reserved)
		if found && (tag == "" || tag[0] == '{') {
			return len(id), nil
		}
	}
	for {
		next := strings.Index(rest[end+1:], separator)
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
func (c *rowScan) endsInID(ctx context.Context, prefix string) (bool, error) {
	key := prefix + separator + prefixRow
	possible := c.store.checkKey(key) == nil
	if inID, known := c.isID[prefix]; known || !possible {
		return inID, nil
	}
	found, err := c.store.readRaw(ctx, []rawrow.Row{{Key: key, Partition: prefix}})
	if err != nil {
		return false, err
	}
	if len(c.isID) == scanPage {
		clear(c.isID)
	}
	var record struct {
		Use string `json:"use"`
	}
	c.isID[prefix] = found[0] != nil && json.Unmarshal(found[0].Value, &record) == nil && record.Use == "id"
	return c.isID[prefix], nil
}
