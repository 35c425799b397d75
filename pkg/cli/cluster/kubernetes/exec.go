package kubernetes

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/streaming/pkg/httpstream"
)

// Command is a program to run in a container. It gets the container's variables.
type Command struct {
	Namespace, Pod, Container string
	Args                      []string
	// In may be nil. Out must not be.
	In  io.Reader
	Out io.Writer
}

// Exec runs a command until it exits or ctx ends. The error of a failed command has what it has written to its standard
// error. The user needs the permission to create pods/exec.
func (c *Client) Exec(ctx context.Context, command Command) error {
	options := &corev1.PodExecOptions{Container: command.Container, Command: command.Args, Stdin: command.In != nil, Stdout: true, Stderr: true}
	pod := c.Clientset.CoreV1().RESTClient().Post().Namespace(command.Namespace).Resource("pods").Name(command.Pod)
	address := pod.SubResource("exec").VersionedParams(options, scheme.ParameterCodec).URL()
	webSocket, err := remotecommand.NewWebSocketExecutor(c.Config(), http.MethodGet, address.String())
	if err != nil {
		return err
	}
	// Clusters before Kubernetes 1.30 need SPDY, and many gateways pass on only WebSockets.
	spdy, err := remotecommand.NewSPDYExecutor(c.Config(), http.MethodPost, address)
	if err != nil {
		return err
	}
	executor, err := remotecommand.NewFallbackExecutor(webSocket, spdy, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	})
	if err != nil {
		return err
	}
	var complaint strings.Builder
	err = executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdin: command.In, Stdout: command.Out, Stderr: &complaint})
	if err == nil {
		return nil
	}
	// After the end of ctx, the library may still be writing.
	if ctx.Err() == nil && complaint.Len() > 0 {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(complaint.String()))
	}
	return fmt.Errorf("run %s in the pod %s: %w", command.Args[0], command.Pod, err)
}
