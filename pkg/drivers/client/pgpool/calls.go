package pgpool

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/dapr/kit/logger"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
)

// This file has the calls of pgxpool.Pool that drivers need. Each waits for an open connection if the server refuses
// a new one.

// The SQLSTATEs of a server at its limit for all users, a role or a database, and of all errors of PgBouncer.
const tooManyConnections, protocolViolation = "53300", "08P01"

func (p *Pool) newGate(log logger.Logger) *conns.Gate {
	return conns.NewGate(conns.Pool{
		Refused: isFull, Open: func() int { return int(p.pool.Stat().TotalConns()) },
		Warnf: log.Warnf, Remedy: "lower maxConns in the component, or raise the server's connection limit",
	})
}

// isFull reports whether the server or its pooler has refused a connection because it has too many.
func isFull(err error) bool {
	if !errors.As(err, new(*pgconn.ConnectError)) {
		return false
	}
	code := Code(err)
	return code == tooManyConnections || code == protocolViolation && strings.Contains(err.Error(), "no more connections allowed")
}

// Size returns how many connections the pool can use: maxConns, or fewer while the server refuses more.
func (p *Pool) Size() int { return p.gate.Limit(int(p.config.MaxConns)) }

// Use calls do with a connection. The pool closes a connection that comes back within a transaction.
func (p *Pool) Use(ctx context.Context, do func(*pgxpool.Conn) error) error {
	return p.gate.Do(ctx, func() error { return p.pool.AcquireFunc(ctx, do) })
}

// Exec executes a statement.
func (p *Pool) Exec(ctx context.Context, sql string, args ...any) (tag pgconn.CommandTag, err error) {
	err = p.Use(ctx, func(conn *pgxpool.Conn) error {
		tag, err = conn.Exec(ctx, sql, args...)
		return err
	})
	return tag, err
}

// Send executes statements in one round trip, and calls their callbacks.
func (p *Pool) Send(ctx context.Context, batch *pgx.Batch) error {
	return p.Use(ctx, func(conn *pgxpool.Conn) error { return conn.SendBatch(ctx, batch).Close() })
}

// QueryRow returns a row whose Scan executes the query.
func (p *Pool) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return lazyRow(func(columns []any) error {
		return p.Use(ctx, func(conn *pgxpool.Conn) error { return conn.QueryRow(ctx, sql, args...).Scan(columns...) })
	})
}

type lazyRow func(columns []any) error

func (scan lazyRow) Scan(columns ...any) error { return scan(columns) }

// Query executes a query. The caller must close the rows, even after it has read all.
func (p *Pool) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	rows := heldRows{release: sync.OnceFunc(p.gate.Release)}
	err := p.gate.Hold(ctx, func() (err error) {
		rows.Rows, err = p.pool.Query(ctx, sql, args...)
		return err
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}

type heldRows struct {
	pgx.Rows
	release func()
}

func (r heldRows) Close() {
	defer r.release()
	r.Rows.Close()
}

// Begin is BeginTx with the server's defaults.
func (p *Pool) Begin(ctx context.Context) (pgx.Tx, error) { return p.BeginTx(ctx, pgx.TxOptions{}) }

// BeginTx begins a transaction. The caller must commit it or roll it back.
func (p *Pool) BeginTx(ctx context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	tx := heldTx{release: sync.OnceFunc(p.gate.Release)}
	err := p.gate.Hold(ctx, func() (err error) {
		tx.Tx, err = p.pool.BeginTx(ctx, options)
		return err
	})
	if err != nil {
		return nil, err
	}
	return tx, nil
}

type heldTx struct {
	pgx.Tx
	release func()
}

func (t heldTx) Commit(ctx context.Context) error {
	defer t.release()
	return t.Tx.Commit(ctx)
}

func (t heldTx) Rollback(ctx context.Context) error {
	defer t.release()
	return t.Tx.Rollback(ctx)
}
