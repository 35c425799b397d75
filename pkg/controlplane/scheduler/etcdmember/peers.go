package etcdmember

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"

	"go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// A Peer is a member as the other members know it.
type Peer struct {
	Name string `json:"name"`
	// URL is http://HOST:PORT or https://HOST:PORT.
	URL string `json:"url"`
}

// A name is part of a file's name.
var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

// ValidateName checks the name of a member.
func ValidateName(name string) error {
	if !namePattern.MatchString(name) {
		return errors.New("a name has up to 128 letters, digits, dots, dashes and underscores, and begins with a letter or digit")
	}
	return nil
}

// ParsePeers reads NAME=URL,NAME=URL. Only a single member may have the port 0, which takes a free one.
func ParsePeers(text string) ([]Peer, error) {
	var peers []Peer
	entries := spelling.List(text)
	if len(entries) == 0 {
		entries = []string{text} // for the error
	}
	for _, entry := range entries {
		name, address, _ := strings.Cut(entry, "=")
		peer := Peer{Name: name, URL: address}
		_, port, err := peer.hostPort()
		lacksPort := port == 0 && len(entries) > 1
		if err != nil || lacksPort {
			return nil, fmt.Errorf("%q is not of the form NAME=http://HOST:PORT or NAME=https://HOST:PORT", entry)
		}
		if err := ValidateName(name); err != nil {
			return nil, fmt.Errorf("%q: %w", entry, err)
		}
		for _, p := range peers {
			if p.Name == peer.Name || p.URL == peer.URL {
				return nil, fmt.Errorf("%q repeats the name or the address of %s=%s", entry, p.Name, p.URL)
			}
		}
		peers = append(peers, peer)
	}
	return peers, nil
}

// Host returns the host in the URL of a peer from ParsePeers.
func (p Peer) Host() string {
	host, _, _ := p.hostPort()
	return host
}

func (p Peer) hostPort() (string, int, error) {
	u, err := url.Parse(p.URL)
	if err != nil {
		return "", 0, err
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	if err != nil || u.Hostname() == "" || p.URL != "http://"+u.Host && p.URL != "https://"+u.Host {
		return "", 0, errors.New("not a URL of only a host and a port")
	}
	return u.Hostname(), int(port), nil
}

// A peerServer serves the port for other members in place of etcd, which cannot check a SPIFFE identity and knows
// no way for a member to join by itself.
type peerServer struct {
	server  *http.Server
	served  chan struct{}
	handler atomic.Pointer[http.ServeMux] // nil until etcd runs
}

func (c *Config) servePeers() (*peerServer, error) {
	host, port, err := c.self().hostPort()
	if err != nil {
		return nil, err
	}
	if !freeport.IsLoopback(host) { // the name may not resolve yet
		host = strings.Trim(c.ListenAddress, "[]")
	}
	// freeport also finds an overlapping listener, and names the program that has the port.
	l, err := freeport.Listen(host, port, "--etcd-initial-cluster")
	if err != nil {
		return nil, err
	}
	l.Close()
	// etcd's listener has the deadlines that end the streams to a member that is cut off.
	l, err = rafthttp.NewListener(url.URL{Scheme: "http", Host: net.JoinHostPort(host, strconv.Itoa(port))}, nil)
	if err != nil {
		return nil, err
	}
	if c.Identity != nil {
		config := security.ServerConfig(c.Identity, c.Identity.Anchors())
		config.VerifyConnection = func(state tls.ConnectionState) error {
			if got, ok := security.ConnectionID(state); !ok || got != c.Identity.ID() {
				return fmt.Errorf("the peer is %s, not %s", got, c.Identity.ID())
			}
			return nil
		}
		l = tls.NewListener(l, config)
	}

	p := &peerServer{served: make(chan struct{})}
	p.server = &http.Server{
		ReadHeaderTimeout: callTimeout,
		ErrorLog:          slog.NewLogLogger(c.Log.Handler(), slog.LevelDebug),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch handler := p.handler.Load(); {
			case handler != nil:
				handler.ServeHTTP(w, r)
			case r.URL.Path == joinPath && !c.hasData():
				http.Error(w, "it has no data either", statusNoData)
			default:
				http.Error(w, "it is starting", http.StatusServiceUnavailable)
			}
		}),
	}
	go func() {
		defer close(p.served)
		if err := p.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			c.Log.Error("The port for other schedulers has failed", "error", err)
		}
	}()
	return p, nil
}

func (p *peerServer) serve(m *Member) {
	mux := http.NewServeMux()
	etcd := etcdhttp.NewPeerHandler(m.server.Logger(), m.server)
	mux.Handle("/", etcd)
	mux.Handle(membersPath, m.whenCurrent(etcd))
	mux.HandleFunc(joinMethod+" "+joinPath, m.serveJoin)
	if m.config.Wanted != nil && m.config.isFirst() {
		mux.HandleFunc(leaveMethod+" "+leavePath+"{id}", m.serveLeave)
	}
	p.handler.Store(mux)
}

func (p *peerServer) close() {
	p.server.Close()
	<-p.served
}
