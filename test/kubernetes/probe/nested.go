package main

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// With these numbers, most changes of the hosts move both an actor in a running turn and an actor that this turn is
// about to call. A rolling update has several such changes.
const (
	// forwardAfter is how long a turn works before its first call.
	forwardAfter = time.Second
	callsPerTurn = 4
	turnsAtOnce  = 8
	// forwarders is the number of actors that take turns. No two of them call the same actor.
	forwarders = 8 * turnsAtOnce
)

// callForwarders is request n of the stream "nested". It calls several actors at once, each of which calls others.
func callForwarders(ctx context.Context, n int) error {
	errs := make([]error, turnsAtOnce)
	var calls sync.WaitGroup
	for i := range turnsAtOnce {
		id := "order-" + strconv.Itoa((n*turnsAtOnce+i)%forwarders)
		calls.Go(func() { _, errs[i] = send(ctx, http.MethodPost, counters+id+"/method/forward", "") })
	}
	calls.Wait()
	return errors.Join(errs...)
}

// forward is the turn of the actor with this URL.
func forward(ctx context.Context, actor string) error {
	time.Sleep(forwardAfter)
	for i := range callsPerTurn {
		if _, err := send(ctx, http.MethodPost, actor+"-item-"+strconv.Itoa(i)+"/method/get", ""); err != nil {
			return err
		}
	}
	return nil
}
