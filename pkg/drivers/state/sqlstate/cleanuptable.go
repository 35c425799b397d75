package sqlstate

import (
	"context"
	"database/sql"
	"errors"
	"time"
)

// These begin the keys of a table's two notes. The position exists only while a pass is unfinished.
const (
	claimKey    = "last-cleanup-"
	positionKey = "cleanup-position-v1-"
)

// CleanedTable is a state table in the SQL of its server. It has either DeleteOldest or Walk.
type CleanedTable struct {
	// Name ends the keys of the table's notes.
	Name string
	// Exec commits a statement, and returns how many rows that has changed.
	Exec func(ctx context.Context, statement string, args ...any) (int64, error)
	// Query reads the single value of a query. Without a row, its error wraps sql.ErrNoRows.
	Query func(ctx context.Context, value any, query string, args ...any) error
	Notes CleanupNotes
	// DeleteOldest is for a table with an index on the expiry. Its parameter is the most rows to delete.
	DeleteOldest string
	// SelectOldest is optional. It then gets that number, and returns an array of keys for DeleteOldest.
	SelectOldest string
	Walk         *CleanupWalk
}

// CleanupNotes has the statements for Dapr's metadata table. The first parameter of each is a key.
type CleanupNotes struct {
	Get, Delete string
	// Put has the value as its second parameter.
	Put string
	// Claim writes the server's time. It changes no row if the noted time is within its second parameter, in milliseconds.
	Claim string
	// Fits reports whether the metadata table can hold a key. Nil means always. Without notes, each sidecar makes its own
	// passes, and begins each at the first row.
	Fits func(key string) bool
}

// CleanupWalk is for a table without an index on the expiry, where the search for expired rows can itself take too long. Each
// step looks at a range of another index.
type CleanupWalk struct {
	// Column has that index.
	Column string
	// Parameters are the placeholders of a statement's first two parameters.
	Parameters [2]string
	// Seek returns the query for Column, as text, of the row at an offset among those that meet a condition.
	Seek func(condition string, offset int) string
	// Delete returns the statement that deletes the expired ones among the rows that meet a condition.
	Delete func(condition string) string
}

// Affected converts the results of ExecContext to those of CleanedTable.Exec.
func Affected(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

type stepResult struct {
	deleted int64
	next    string // the position
	last    bool
}

// step handles a number of rows after a position, which is empty at the start.
func (t *CleanedTable) step(ctx context.Context, position string, rows int) (stepResult, error) {
	if t.Walk == nil {
		deleted, err := t.deleteOldest(ctx, rows)
		return stepResult{deleted: deleted, last: deleted < int64(rows)}, err
	}
	condition := "1 = 1"
	var args []any
	if position != "" {
		condition = t.Walk.Column + " > " + t.Walk.Parameters[0]
		args = append(args, position)
	}
	end, more, err := t.text(ctx, t.Walk.Seek(condition, rows-1), args...)
	if err != nil {
		return stepResult{}, err
	}
	if more {
		condition += " AND " + t.Walk.Column + " <= " + t.Walk.Parameters[len(args)]
		args = append(args, end)
	}
	deleted, err := t.exec(ctx, t.Walk.Delete(condition), args...)
	return stepResult{deleted: deleted, next: end, last: !more}, err
}

func (t *CleanedTable) deleteOldest(ctx context.Context, rows int) (deleted int64, _ error) {
	if t.SelectOldest == "" {
		return t.exec(ctx, t.DeleteOldest, rows)
	}
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	var keys []string
	if err := t.Query(ctx, &keys, t.SelectOldest, rows); err != nil || len(keys) == 0 {
		return 0, err
	}
	return t.Exec(ctx, t.DeleteOldest, keys)
}

// hasNotes checks the longer of the two keys.
func (t *CleanedTable) hasNotes() bool {
	return t.Notes.Fits == nil || t.Notes.Fits(positionKey+t.Name)
}

func (t *CleanedTable) position(ctx context.Context) (position string, found bool, err error) {
	if !t.hasNotes() {
		return "", false, nil
	}
	return t.text(ctx, t.Notes.Get, positionKey+t.Name)
}

// claim takes the pass, unless the last claim is younger than an age.
func (t *CleanedTable) claim(ctx context.Context, age time.Duration) (bool, error) {
	if !t.hasNotes() {
		return true, nil
	}
	changed, err := t.exec(ctx, t.Notes.Claim, claimKey+t.Name, age.Milliseconds())
	return changed > 0, err
}

// note saves the position, and renews the claim.
func (t *CleanedTable) note(ctx context.Context, position string) error {
	if !t.hasNotes() {
		return nil
	}
	if _, err := t.exec(ctx, t.Notes.Put, positionKey+t.Name, position); err != nil {
		return err
	}
	_, err := t.claim(ctx, 0)
	return err
}

func (t *CleanedTable) finish(ctx context.Context) error {
	if !t.hasNotes() {
		return nil
	}
	_, err := t.exec(ctx, t.Notes.Delete, positionKey+t.Name)
	return err
}

func (t *CleanedTable) exec(ctx context.Context, statement string, args ...any) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	return t.Exec(ctx, statement, args...)
}

func (t *CleanedTable) text(ctx context.Context, query string, args ...any) (text string, found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if err = t.Query(ctx, &text, query, args...); errors.Is(err, sql.ErrNoRows) {
		return "", false, nil
	}
	return text, err == nil, err
}
