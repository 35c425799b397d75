package postgresql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	contrib "github.com/dapr/components-contrib/configuration"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// responseLimit is how long the server may leave a ping unanswered. Its loss is then noticed within 10 seconds.
const responseLimit = deadpeer.Limit - deadpeer.PingAfter/2

var errLostListen = errors.New("the server has lost the LISTEN: connect to it directly, or through a pooler in session mode")

// listener is the connection that all subscriptions to one channel share.
type listener struct {
	stop      context.CancelFunc
	listening chan struct{}
	ended     chan struct{}
	err       error // why it has ended
	users     int   // guarded by the driver's mutex

	mu       sync.Mutex // is held while the functions of a watcher run
	watchers map[*watcher]bool
}

type watcher struct {
	keys    []string // empty for all
	changed func(configuration.Items)
}

func (w *watcher) wants(key string) bool { return len(w.keys) == 0 || slices.Contains(w.keys, key) }

// Watch implements configuration.Driver.
func (d *store) Watch(ctx context.Context, req *contrib.SubscribeRequest, watching func(), changed func(configuration.Items)) error {
	channel := d.channel
	for name, value := range req.Metadata {
		if channel == "" && strings.EqualFold(name, "pgNotifyChannel") {
			channel = value
		}
	}
	if channel == "" {
		return errors.New("the component has no notifyChannel: set it to the name in the pg_notify of your trigger")
	}
	l := d.join(ctx, channel)
	defer d.leave(channel, l)
	select {
	case <-l.listening:
	case <-l.ended:
		return l.err
	case <-ctx.Done():
		return ctx.Err()
	}

	w := &watcher{req.Keys, changed}
	l.mu.Lock()
	l.watchers[w] = true
	watching()
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.watchers, w)
	}()
	select {
	case <-l.ended:
		return l.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// join returns the listener of a channel, and starts one if none runs. The caller must leave it.
func (d *store) join(ctx context.Context, channel string) *listener {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l := d.listeners[channel]; l != nil {
		l.users++
		return l
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	l := &listener{stop: stop, listening: make(chan struct{}), ended: make(chan struct{}), users: 1, watchers: make(map[*watcher]bool)}
	d.listeners[channel] = l
	go func() {
		defer close(l.ended)
		l.err = d.listen(ctx, channel, l)
		d.mu.Lock()
		defer d.mu.Unlock()
		d.forget(channel, l)
	}()
	return l
}

// leave ends the listener if nobody else uses it.
func (d *store) leave(channel string, l *listener) {
	d.mu.Lock()
	l.users--
	last := l.users == 0
	if last {
		d.forget(channel, l)
	}
	d.mu.Unlock()
	if last {
		l.stop()
		<-l.ended
	}
}

// forget makes the next subscription start a new listener. The caller holds the mutex.
func (d *store) forget(channel string, l *listener) {
	if d.listeners[channel] == l {
		delete(d.listeners, channel)
	}
}

// listen reports changes until it could miss one.
func (d *store) listen(ctx context.Context, channel string, l *listener) error {
	conn, err := d.pool.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	limited, cancel := d.pool.Limit(ctx)
	defer cancel()
	if _, err := conn.Exec(limited, "LISTEN "+pgx.Identifier{channel}.Sanitize()); err != nil {
		return fmt.Errorf("listen to the channel %s: %w", channel, err)
	}
	_, writable, err := sessionOf(limited, conn)
	if err != nil {
		return err
	}
	d.wasWritable.CompareAndSwap(false, writable)
	close(l.listening)
	probing := d.sendProbe(limited, conn)
	for {
		notification, err := d.wait(ctx, conn)
		wasIdle := notification == nil && (err == nil || errors.Is(err, errLostListen))
		if probing && wasIdle {
			d.noteProbe(ctx, false)
		}
		switch {
		case err != nil:
			return err
		case notification == nil:
			continue
		case notification.Channel == probeChannel:
			probing = false
			d.noteProbe(ctx, true)
			continue
		}
		key, err := keyOf(notification.Payload)
		if err != nil {
			d.log.Warnf("a message in the channel %s is left out: %v", channel, err)
			continue
		}
		wanting := l.wanting(key)
		if len(wanting) == 0 {
			continue
		}
		resp, err := d.Get(ctx, &contrib.GetRequest{Keys: []string{key}})
		if err != nil {
			return err
		}
		l.report(wanting, key, resp.Items[key])
	}
}

// wanting returns the watchers of a key. Those that come later must not get the value that is read next: it may be older
// than what they have read themselves.
func (l *listener) wanting(key string) (watchers []*watcher) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for w := range l.watchers {
		if w.wants(key) {
			watchers = append(watchers, w)
		}
	}
	return watchers
}

func (l *listener) report(watchers []*watcher, key string, item *contrib.Item) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range watchers {
		if l.watchers[w] {
			w.changed(configuration.Items{key: item})
		}
	}
}

// wait returns the next notification, or nil if the connection is idle and passes check. TCP's probes would not reach
// a server behind a proxy, and a subscription has no request that could fail.
func (d *store) wait(ctx context.Context, conn *pgx.Conn) (*pgconn.Notification, error) {
	limited, cancel := context.WithTimeout(ctx, deadpeer.PingAfter)
	defer cancel()
	notification, err := conn.WaitForNotification(limited)
	if err == nil || limited.Err() == nil || ctx.Err() != nil {
		return notification, err
	}
	response, cancel := context.WithTimeout(ctx, responseLimit)
	defer cancel()
	return nil, d.check(response, conn)
}

// check returns an error if a connection that responds will get no more notifications.
func (d *store) check(ctx context.Context, conn *pgx.Conn) error {
	listens, writable, err := sessionOf(ctx, conn)
	switch {
	case err != nil:
		return err
	case !listens:
		return errLostListen
	case writable || !d.wasWritable.Load(): // a user who may only read is always read-only
		return nil
	}
	d.pool.SeekPrimary()
	other, err := d.pool.Connect(ctx)
	if err != nil {
		return err
	}
	defer other.Close(ctx)
	if _, writable, err = sessionOf(ctx, other); writable {
		return errors.New("the server is no longer the primary")
	}
	return err
}

// sessionOf reports whether a session listens to a channel, and whether it may write.
func sessionOf(ctx context.Context, conn *pgx.Conn) (listens, writable bool, err error) {
	const query = "SELECT EXISTS (SELECT pg_listening_channels()), current_setting('transaction_read_only') = 'off'"
	err = conn.QueryRow(ctx, query, pgx.QueryExecModeExec).Scan(&listens, &writable) // this mode works with every pooler
	return listens, writable, err
}

// keyOf returns the key in a message such as {"data": {"key": "colour", "value": "blue"}}.
func keyOf(payload string) (string, error) {
	var message struct{ Data struct{ Key string } } // json ignores the case of names
	if err := json.Unmarshal([]byte(payload), &message); err != nil {
		return "", fmt.Errorf("it is not JSON: %w", err)
	}
	if message.Data.Key == "" {
		return "", errors.New(`it has no data.key: write {"data": row_to_json(NEW)} in your trigger`)
	}
	return message.Data.Key, nil
}
