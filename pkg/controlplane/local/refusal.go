package local

import (
	"encoding/json"
	"errors"
	"net/http"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/system/disk"
)

// After a failed write, the server neither stores nor responds to any message until it opens its files again. While the
// disk is full, the broker responds in its place. It also does so after the files are lost, which the server does not notice.
const (
	// refusedPrefix replaces prefix while the broker refuses messages.
	refusedPrefix = "refused."
	// repairInterval is how often the service looks whether the broker can store messages.
	repairInterval = 5 * time.Second
	// maxHealthChecks limits the attempts to learn the state of the server's storage.
	maxHealthChecks = 10
)

// checkFiles returns an error if the files were deleted or replaced, and makes the broker refuse messages from then on.
func (b *broker) checkFiles() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	lost := b.files.Check()
	if lost != nil && b.lost == nil {
		if err := b.refuse(lost); err != nil {
			b.log.Error("the broker cannot tell its clients about its files", "error", err)
			return lost
		}
		b.lost = lost
	}
	return lost
}

// check makes the broker refuse messages if, and only if, a full disk has stopped the server. It returns the server's
// problem, or "". It does nothing after the files are lost.
func (b *broker) check() (problem string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.files.Check() != nil {
		return ""
	}
	problem = storageProblem(b.server.Healthz)
	full := problem != "" && (disk.IsFullText(problem) || disk.Check(b.storage.StoreDir, disk.Room) != nil)
	var err error
	switch refusing := b.refuses(); {
	case full && !refusing:
		err = b.refuse(disk.FullError(b.storage.StoreDir))
	case !full && refusing:
		err = b.accept()
	}
	if err != nil {
		b.log.Error("the broker cannot tell its clients about its disk", "error", err)
	}
	return problem
}

// storageProblem returns why a running server cannot store messages, or "". The server's health check gives itself one
// millisecond to see that the server has started, and fails with status 500 on a busy machine. It has not looked at the
// storage then, so it is repeated.
func storageProblem(healthz func(*natsserver.HealthzOptions) *natsserver.HealthStatus) string {
	for range maxHealthChecks {
		if health := healthz(nil); health.StatusCode != http.StatusInternalServerError {
			return health.Error
		}
	}
	return ""
}

// repair opens the files of the broker again if it could not write to them. It waits for room, because the server
// would lose what it cannot save when it closes them.
func (b *broker) repair() {
	problem := b.check()
	if problem == "" || disk.Check(b.storage.StoreDir, disk.Room) != nil {
		return
	}
	b.log.Warn("the broker could not store a message, and opens its files again: " + problem)
	if err := b.reopen(); err != nil {
		b.log.Error("the broker cannot open its files", "error", err)
	}
	b.check()
}

func (b *broker) reopen() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.files.Close() // the server cuts off a block that it could not finish
	if err := b.server.ShutdownJetStream(); err != nil {
		return err
	}
	if err := b.server.EnableJetStream(&b.storage); err != nil {
		return err
	}
	return b.guardFiles()
}

func (b *broker) refuses() bool { return b.refuser.Load() != nil }

// refuse responds to all further messages with an error, and tells the clients whose messages are on their way.
func (b *broker) refuse(cause error) (err error) {
	reason := "the local broker cannot store events, because " + cause.Error()
	b.log.Error(reason)
	response, err := json.Marshal(map[string]jetstream.APIError{"error": {
		Code: http.StatusServiceUnavailable, ErrorCode: jetstream.ErrorCode(natsserver.JSStreamStoreFailedF), Description: reason,
	}})
	if err != nil {
		return err
	}
	b.refusal.Store(&response)
	if b.refuses() {
		return nil
	}
	conn, err := b.connect()
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			conn.Close()
		}
	}()
	_, err = conn.Subscribe(refusedPrefix+">", func(m *nats.Msg) { _ = m.Respond(*b.refusal.Load()) }) // its sender may want no response
	if err := errors.Join(err, conn.FlushTimeout(brokerTimeout)); err != nil {
		return err
	}
	if err := b.server.GlobalAccount().AddMapping(">", refusedPrefix+">"); err != nil {
		return err
	}
	b.refuser.Store(conn)
	_ = conn.Publish(localbroker.FailureSubject, []byte(reason)) // otherwise those clients run into their time limits
	return nil
}

func (b *broker) accept() error {
	if err := b.server.GlobalAccount().AddMapping(">", prefix+">"); err != nil {
		return err
	}
	b.log.Info("the broker stores messages again")
	return b.refuser.Swap(nil).Drain()
}
