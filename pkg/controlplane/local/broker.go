package local

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/groupsync"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/system/fileguard"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// streamName is the name of the stream that keeps the messages of all topics.
	// The component that "dapr init" writes names it too.
	streamName = "topics"
	// prefix is the first part of the subjects that the stream listens on.
	prefix = "topics."

	// maxBytes is the size of the stream, at which the broker refuses messages.
	maxBytes = 1 << 30
	// maxMessage is the largest size of a message in bytes.
	maxMessage = 8 << 20

	brokerTimeout = 10 * time.Second
	// diskTimeout limits the start and the work on the stream, which wait for the disk.
	diskTimeout = 30 * time.Second
)

// broker is a NATS server that keeps the messages of all topics in files.
type broker struct {
	server  *natsserver.Server
	storage natsserver.JetStreamConfig
	log     *slog.Logger
	// maxBytes is the size of the stream.
	maxBytes int64
	// responses is nil if they do not wait for the disk.
	responses *groupsync.Group
	// sweeper is nil until the stream exists.
	sweeper *sweeper
	// own is the key of this process, which never leaves its memory.
	own nkeys.KeyPair
	// failed has an element after the server has logged an error.
	failed chan struct{}
	// refuser is the connection that responds to messages while they cannot be stored, or nil. refusal is its response.
	refuser atomic.Pointer[nats.Conn]
	refusal atomic.Pointer[[]byte]

	// listener has the connections of the clients, which the broker relays to the server.
	listener net.Listener
	relaying sync.WaitGroup
	// connections has those of the clients as its keys.
	connections sync.Map

	// mu is held while the broker begins or ends a refusal, and while it lets the server replace its files.
	mu    sync.Mutex
	files *fileguard.Guard
	// lost is the error of files, once the broker refuses messages because of it.
	lost error
}

// brokerOptions has what differs in tests. The zero value is for everyday use.
type brokerOptions struct {
	// noSync acknowledges a message before it is on the disk. It outlives the process, but not a power failure.
	noSync bool
	// syncFile replaces (*os.File).Sync, unless it is nil.
	syncFile func(*os.File) error
	// maxBytes replaces the constant of that name, unless it is 0.
	maxBytes int64
}

// startBroker starts a broker on a port of the loopback address, or on any free port if it is
// 0. Clients need the key.
func startBroker(ctx context.Context, dir string, port int, key nkeys.KeyPair, log *slog.Logger, o brokerOptions) (*broker, error) {
	own, err := nkeys.CreateUser()
	if err != nil {
		return nil, err
	}
	// By default, the server refuses a stream that may outgrow the free disk space.
	storage := natsserver.JetStreamConfig{StoreDir: dir, MaxStore: 2 * maxBytes}
	server, err := natsserver.NewServer(&natsserver.Options{
		ServerName: localbroker.ServerName, DontListen: true,
		CustomClientAuthentication: signers{key, own}, AlwaysEnableNonce: true, AuthTimeout: brokerTimeout.Seconds(),
		MaxPayload: maxMessage, MaxControlLine: 4096,
		// The relay syncs messages before they are acknowledged. After a power failure, the subscribers' acknowledgments
		// of the last seconds may be missing, so that those events arrive again.
		JetStream: true, StoreDir: storage.StoreDir, JetStreamMaxStore: storage.MaxStore, SyncInterval: 5 * time.Second,
		NoSigs: true,
	})
	if err != nil {
		return nil, fmt.Errorf("start the broker: %w", err)
	}
	listener, err := freeport.Listen("127.0.0.1", port, "")
	if err != nil {
		return nil, fmt.Errorf("start the broker: %w", err)
	}
	b := &broker{server: server, storage: storage, log: log, maxBytes: cmp.Or(o.maxBytes, maxBytes), own: own, failed: make(chan struct{}, 1), listener: listener}
	server.SetLogger(natsLog{log, b.failed}, false, false)
	server.Start()
	if !server.ReadyForConnections(diskTimeout) {
		b.close()
		return nil, errors.New("the broker did not start: see the errors above")
	}
	if err := b.createStream(ctx); err != nil {
		b.close()
		return nil, fmt.Errorf("create the stream of the broker: %w", err)
	}
	if err := b.guardFiles(); err != nil {
		b.close()
		return nil, fmt.Errorf("find the files of the broker: %w", err)
	}
	if err := b.syncResponses(o); err != nil {
		b.close()
		return nil, fmt.Errorf("sync the files of the broker: %w", err)
	}
	b.sweeper, err = startSweeper(ctx, b)
	if err != nil {
		b.close()
		return nil, fmt.Errorf("connect to the broker: %w", err)
	}
	b.relaying.Go(b.acceptClients)
	return b, nil
}

// streamDir returns the directory in which the server keeps the stream.
func (b *broker) streamDir() string {
	return filepath.Join(b.server.StoreDir(), natsserver.DEFAULT_GLOBAL_ACCOUNT, "streams", streamName)
}

// syncResponses makes the relay hold back responses until the messages are on the disk, unless the options say otherwise.
func (b *broker) syncResponses(o brokerOptions) error {
	if o.noSync {
		return nil
	}
	blocks := &blockSyncer{dir: filepath.Join(b.streamDir(), "msgs"), syncFile: (*os.File).Sync}
	if o.syncFile != nil {
		blocks.syncFile = o.syncFile
	}
	b.responses = groupsync.New(blocks.sync, b.log)
	return errors.Join(blocks.syncStream(filepath.Dir(b.storage.StoreDir)), blocks.sync())
}

// guardFiles watches the files that the server has now: the last block of messages, and the directory of the consumers.
func (b *broker) guardFiles() error {
	stream := b.streamDir()
	files, err := fileguard.New(fileguard.RestartLocalService(),
		fileguard.Target{Path: filepath.Join(stream, "msgs"), Segments: blockExtension, AppendOnly: true},
		fileguard.Target{Path: filepath.Join(stream, "obs")},
	)
	if err == nil {
		b.files.Close()
		b.files = files
	}
	return err
}

// signers lets clients in that sign the server's nonce with the key. They never send the key,
// because another user's program may have taken the broker's port.
type signers struct{ key, own nkeys.KeyPair }

func (s signers) Check(client natsserver.ClientAuthentication) bool {
	signature, err := base64.RawURLEncoding.DecodeString(client.GetOpts().Sig)
	if err != nil {
		return false
	}
	if s.key.Verify(client.GetNonce(), signature) != nil {
		return s.own.Verify(client.GetNonce(), signature) == nil
	}
	// Older sidecars take these subjects for topics, and all apps share the stream.
	client.RegisterUser(&natsserver.User{Permissions: &natsserver.Permissions{Publish: &natsserver.SubjectPermission{
		Deny: []string{"$JS.API.STREAM.DELETE.>", "$JS.API.STREAM.PURGE.>", "$JS.API.STREAM.MSG.DELETE.>"},
	}}})
	return true
}

// createStream creates the stream that keeps the messages of all topics, so that apps can
// use a topic without creating anything before.
//
// The server does not allow a stream on all subjects, because its own messages would be in
// it. So the server adds a prefix to all subjects except its own, and the stream, which
// listens on the prefix, removes it.
func (b *broker) createStream(ctx context.Context) error {
	account := b.server.GlobalAccount()
	for _, m := range []struct{ from, to string }{
		{"$JS.>", "$JS.>"}, {"_INBOX.>", "_INBOX.>"}, {">", prefix + ">"},
	} {
		if err := account.AddMapping(m.from, m.to); err != nil {
			return fmt.Errorf("map %s to %s: %w", m.from, m.to, err)
		}
	}
	return b.manage(ctx, func(ctx context.Context, js jetstream.JetStream) error {
		_, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
			Name: streamName, Subjects: []string{prefix + ">"},
			SubjectTransform: &jetstream.SubjectTransformConfig{Source: prefix + ">", Destination: ">"},
			MaxBytes:         b.maxBytes, Discard: jetstream.DiscardNew,
		})
		return err
	})
}

// purge removes all messages. The consumers stay.
func (b *broker) purge(ctx context.Context) error {
	if b.messages() == 0 {
		return nil
	}
	b.mu.Lock() // the server replaces the directory of the messages
	defer b.mu.Unlock()
	return b.manage(ctx, func(ctx context.Context, js jetstream.JetStream) error {
		stream, err := js.Stream(ctx, streamName)
		if err != nil {
			return err
		}
		return stream.Purge(ctx)
	})
}

// connect returns a connection that may do what clients may not.
func (b *broker) connect() (*nats.Conn, error) {
	public, err := b.own.PublicKey()
	if err != nil {
		return nil, err
	}
	return nats.Connect("", nats.InProcessServer(b.server), nats.Nkey(public, b.own.Sign), nats.Timeout(brokerTimeout), nats.NoReconnect())
}

// manage calls f with a connection from connect.
func (b *broker) manage(ctx context.Context, f func(context.Context, jetstream.JetStream) error) error {
	conn, err := b.connect()
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	return f(ctx, js)
}

func (b *broker) address() string { return b.listener.Addr().String() }

// clients returns the number of connected clients.
func (b *broker) clients() int {
	own := 1 // the sweeper
	if b.refuses() {
		own++
	}
	return max(b.server.NumClients()-own, 0)
}

// messages returns the number of messages that the broker keeps.
func (b *broker) messages() uint64 {
	info, err := b.server.Jsz(nil)
	if err != nil {
		return 0
	}
	return info.Messages
}

func (b *broker) close() {
	b.listener.Close()
	if b.sweeper != nil {
		b.sweeper.close()
	}
	b.server.Shutdown()
	b.server.WaitForShutdown()
	for client := range b.connections.Range { // one that does not read would block its relay
		client.(net.Conn).Close()
	}
	b.relaying.Wait()
	if b.responses != nil {
		b.responses.Wait()
	}
	b.files.Close()
}

// natsLog writes the warnings and errors of the server to the log of the service.
type natsLog struct {
	log    *slog.Logger
	failed chan<- struct{}
}

func (natsLog) Noticef(string, ...any)           {}
func (natsLog) Debugf(string, ...any)            {}
func (natsLog) Tracef(string, ...any)            {}
func (l natsLog) Warnf(format string, v ...any)  { l.log.Warn("broker: " + fmt.Sprintf(format, v...)) }
func (l natsLog) Fatalf(format string, v ...any) { l.Errorf(format, v...) }

func (l natsLog) Errorf(format string, v ...any) {
	l.log.Error("broker: " + fmt.Sprintf(format, v...))
	goroutine.Wake(l.failed)
}
