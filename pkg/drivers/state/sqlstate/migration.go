package sqlstate

import (
	"context"
	"fmt"
	"time"

	"github.com/dapr/kit/logger"
)

// This file adds columns to a SQL state table of an older Dapr. The server rewrites the table for that, which can
// take far longer than a component may take to open. If each attempt cancelled its change, none would ever finish.

// margin is the time in which a driver's error reaches the sidecar, which reports only "no response" after the deadline.
const margin = 250 * time.Millisecond

// BeforeDeadline returns a context that ends early enough for the opening of a component to say what it has waited for.
func BeforeDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(margin, time.Until(deadline)/4)))
}

// AddColumns calls alter, and waits for it until shortly before ctx ends. After that alter goes on, and its result is
// logged. So it needs a connection that outlives the store, and must limit its waits for locks.
func AddColumns(ctx context.Context, log logger.Logger, table, columns string, alter func(context.Context) error) error {
	log.Infof("Adding %s to the table %s, which is locked meanwhile", columns, table)
	ctx, cancel := BeforeDeadline(ctx)
	defer cancel()
	result := make(chan error)
	go func() {
		err := alter(context.WithoutCancel(ctx))
		if err != nil {
			err = fmt.Errorf("add %s: %w", columns, err)
		} else {
			log.Infof("Added %s to the table %s", columns, table)
		}
		select {
		case result <- err:
		case <-ctx.Done():
			if err != nil {
				log.Warnf("Cannot update the table %s: %v", table, err)
			}
		}
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the server is still adding %s, which rewrites the table and goes on without this sidecar: the store can open after that", columns)
	}
}
