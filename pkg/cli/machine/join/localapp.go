package join

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// listenInterval is the time between two checks whether the local app listens.
	listenInterval = 500 * time.Millisecond
	// inspectTimeout is how long the local app has to say what it declares.
	inspectTimeout = 30 * time.Second
	// maxDeclaration is the size of that response, in bytes.
	maxDeclaration = 4 << 20
	tokenHeader    = "dapr-api-token"
)

// dialApp connects to the local app.
func (s *Session) dialApp(ctx context.Context) (conn net.Conn, err error) {
	if s.o.PortIsTaken != nil && s.o.PortIsTaken() {
		return nil, errors.New("another program has the app's port")
	}
	err = errors.New("the app has no port")
	for _, address := range s.o.AppAddresses {
		if conn, err = new(net.Dialer).DialContext(ctx, "tcp", address); err == nil {
			break
		}
	}
	return conn, err
}

// inspectApp warns, after each start of the local app, of what it declares in vain.
func (s *Session) inspectApp(ctx context.Context) {
	for len(s.o.AppAddresses) > 0 {
		select {
		case <-s.appUp:
		case <-ctx.Done():
			return
		}
		for !slices.ContainsFunc(s.o.AppAddresses, freeport.Answers) { // the user may start it much later
			if !backoff.Sleep(ctx, listenInterval) {
				return
			}
		}
		if l := s.choose(ctx, nil); l != nil && !l.wire.Welcome.IsApp {
			s.compare(s.declaration(ctx), l.wire.Welcome)
		}
	}
}

// declaration is what an app tells its sidecar at the start.
type declaration struct {
	subscriptions []joinapi.Subscription
	actorTypes    []string
}

func (s *Session) compare(local declaration, deployed joinapi.Welcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range local.subscriptions {
		if !slices.Contains(deployed.Subscriptions, sub) {
			s.warnOnce(fmt.Sprintf("No events of the topic %s in %s come here, because the app in the cluster does not subscribe to it: "+
				"deploy the subscription first", sub.Topic, sub.PubSub))
		}
	}
	if len(local.actorTypes) > 0 {
		s.warnOnce(fmt.Sprintf("The actors of the types %s do not run here: %s", strings.Join(local.actorTypes, ", "), noActors))
	}
}

// declaration asks the local app. An app that does not respond declares nothing.
func (s *Session) declaration(ctx context.Context) declaration {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	var secure *tls.Config
	protocol := s.o.Hello.Protocol
	if protocol == "https" || protocol == "grpcs" {
		secure = &tls.Config{InsecureSkipVerify: true} //nolint:gosec // a sidecar does not verify its app either
	}
	if strings.HasPrefix(protocol, "grpc") {
		return s.askOverGRPC(ctx, secure)
	}
	return s.askOverHTTP(ctx, secure)
}

func (s *Session) askOverHTTP(ctx context.Context, secure *tls.Config) (d declaration) {
	transport := &http.Transport{
		DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return s.dialApp(ctx) },
		TLSClientConfig: secure, DisableKeepAlives: true,
	}
	if s.o.Hello.Protocol == "h2c" {
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
	}
	base := "http://" + s.o.AppAddresses[0]
	if secure != nil {
		base = "https://" + s.o.AppAddresses[0]
	}
	get := func(path string, response any) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+path, nil)
		if err != nil {
			return
		}
		if token := s.App().AppToken; token != "" {
			req.Header.Set(tokenHeader, token)
		}
		res, err := transport.RoundTrip(req)
		if err != nil {
			return
		}
		defer res.Body.Close()
		if res.StatusCode == http.StatusOK {
			_ = json.NewDecoder(io.LimitReader(res.Body, maxDeclaration)).Decode(response) // some apps respond to every path with a page
		}
	}
	var subscriptions []struct{ PubSubName, Topic string }
	get("/dapr/subscribe", &subscriptions)
	for _, sub := range subscriptions {
		d.subscriptions = append(d.subscriptions, joinapi.Subscription{PubSub: sub.PubSubName, Topic: sub.Topic})
	}
	var config struct{ Entities []string }
	get("/dapr/config", &config)
	d.actorTypes = config.Entities
	return d
}

func (s *Session) askOverGRPC(ctx context.Context, secure *tls.Config) (d declaration) {
	security := insecure.NewCredentials()
	if secure != nil {
		security = credentials.NewTLS(secure)
	}
	conn, err := grpc.NewClient("passthrough:///"+s.o.AppAddresses[0], grpc.WithTransportCredentials(security),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.dialApp(ctx) }))
	if err != nil {
		return d
	}
	defer conn.Close()
	if token := s.App().AppToken; token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, tokenHeader, token)
	}
	list, _ := runtimev1.NewAppCallbackClient(conn).ListTopicSubscriptions(ctx, &emptypb.Empty{}) // the method is optional
	for _, sub := range list.GetSubscriptions() {
		d.subscriptions = append(d.subscriptions, joinapi.Subscription{PubSub: sub.GetPubsubName(), Topic: sub.GetTopic()})
	}
	return d
}
