package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
)

// sidecarPort is the port of the sidecar's HTTP API, which only the pod itself can reach.
const sidecarPort = 3500

// ForwardSidecar forwards a free port of this machine to the HTTP API of an app's sidecar,
// until stop is called or ctx ends. It returns the local address.
func (c *Client) ForwardSidecar(ctx context.Context, app App) (address string, stop func(), err error) {
	return c.forward(ctx, "sidecar", app.Namespace, app.Pod, sidecarPort)
}

// ForwardMetrics is like ForwardSidecar, but for the port of the sidecar's metrics.
func (c *Client) ForwardMetrics(ctx context.Context, app App) (address string, stop func(), err error) {
	return c.forward(ctx, "sidecar", app.Namespace, app.Pod, app.MetricsPort())
}

// forward forwards a free port of this machine to the port of a program in a pod.
func (c *Client) forward(ctx context.Context, program, namespace, pod string, port int) (address string, stop func(), err error) {
	failed := func(err error) (string, func(), error) {
		return "", nil, fmt.Errorf("connect to the %s of the pod %s: %w", program, pod, err)
	}
	transport, upgrader, err := spdy.RoundTripperFor(c.target.config)
	if err != nil {
		return failed(err)
	}
	url := c.Clientset.CoreV1().RESTClient().Post().Resource("pods").Namespace(namespace).Name(pod).SubResource("portforward").URL()
	dialer := spdy.NewDialer(upgrader, &http.Client{Transport: transport}, http.MethodPost, url)
	ctx, cancel := context.WithCancel(ctx)
	ready := make(chan struct{})
	var problems strings.Builder
	forwarder, err := portforward.NewOnAddresses(dialer, []string{"127.0.0.1"}, []string{fmt.Sprintf(":%d", port)}, ctx.Done(), ready, io.Discard, &problems)
	if err != nil {
		cancel()
		return failed(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- forwarder.ForwardPorts() }()
	stop = func() {
		cancel()
		<-ended // nobody needs the connection any more
	}
	select {
	case err := <-ended:
		cancel()
		if err == nil {
			err = errors.Join(ctx.Err(), errors.New("the connection was closed"))
		}
		return failed(err)
	case <-ready:
	}
	ports, err := forwarder.GetPorts()
	if err != nil {
		stop()
		return failed(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", ports[0].Local), stop, nil
}
