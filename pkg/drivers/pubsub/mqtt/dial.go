package mqtt

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	client "github.com/eclipse/paho.mqtt.golang"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// noticeSilence makes the connections to the server fail when it is silent, or when it hangs. With a qos of 0, the pings
// of MQTT stay as rare as they are: the server can fill the inbox then, and such a client does not read their responses.
func noticeSilence(o *client.ClientOptions, server *url.URL, qos byte) {
	if qos > 0 {
		o.SetKeepAlive(deadpeer.Limit).SetPingTimeout(deadpeer.PingTimeout)
	}
	o.SetDialer(deadpeer.Dialer(o.ConnectTimeout))
	if server.Scheme == "ws" || server.Scheme == "wss" {
		o.SetCustomOpenConnectionFn(openWebSocket)
	}
}

// openWebSocket is needed because the client does not use its dialer for a WebSocket.
func openWebSocket(server *url.URL, o client.ClientOptions) (net.Conn, error) {
	address := *server
	address.User = nil // the login is part of MQTT
	conn, err := client.NewWebsocket(address.String(), o.TLSConfig, o.ConnectTimeout, o.HTTPHeaders, o.WebsocketOptions)
	if err != nil {
		return nil, err
	}
	deadpeer.Watch(socketOf(conn))
	return conn, nil
}

// socketOf returns the connection below a WebSocket and TLS.
func socketOf(conn net.Conn) net.Conn {
	if wrapper, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return socketOf(wrapper.NetConn())
	}
	return conn
}

// lostError says why a connection has ended.
func lostError(err error) error {
	failure, ok := errors.AsType[net.Error](err)
	timedOut := ok && failure.Timeout()
	if timedOut || strings.HasPrefix(err.Error(), "pingresp not received") { // the client has no sentinel for it
		return fmt.Errorf("the MQTT server does not respond: %w", err)
	}
	return fmt.Errorf("the MQTT server has closed the connection; it does so if another instance has the same client ID: %w", err)
}
