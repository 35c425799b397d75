package kubernetes

import (
	"context"
	"fmt"
	"io"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// LogOptions select a part of a log.
type LogOptions struct {
	// Follow continues until the container stops or the context ends.
	Follow bool
	// Tail is the number of past lines to print. A negative number prints all.
	Tail int
	// Since leaves out older lines. It is rounded to seconds.
	Since time.Time
	// Previous reads the run before the container's last restart.
	Previous bool
	// Timestamps puts the time and a space before each line.
	Timestamps bool
}

// SidecarLogs copies the log of an app's sidecar to out.
func (c *Client) SidecarLogs(ctx context.Context, app App, out io.Writer, o LogOptions) error {
	return c.Logs(ctx, app, sidecarName, out, o)
}

// LogBefore copies the last lines of the run that has ended with an exit to out.
func (c *Client) LogBefore(ctx context.Context, e Exit, out io.Writer, tail int) error {
	return c.Logs(ctx, App{Namespace: e.Namespace, Pod: e.Pod}, e.Container, out, LogOptions{Tail: tail, Previous: e.isPrevious})
}

// Logs copies the log of a container in an app's pod to out.
func (c *Client) Logs(ctx context.Context, app App, container string, out io.Writer, o LogOptions) error {
	options := &corev1.PodLogOptions{Container: container, Follow: o.Follow, Previous: o.Previous, Timestamps: o.Timestamps}
	if o.Tail >= 0 {
		tail := int64(o.Tail)
		options.TailLines = &tail
	}
	if !o.Since.IsZero() {
		options.SinceTime = &metav1.Time{Time: o.Since}
	}
	stream, err := c.Clientset.CoreV1().Pods(app.Namespace).GetLogs(app.Pod, options).Stream(ctx)
	if err != nil {
		return fmt.Errorf("read the log of the pod %s: %w", app.Pod, err)
	}
	defer stream.Close()
	if _, err := io.Copy(out, stream); err != nil && ctx.Err() == nil {
		return fmt.Errorf("read the log of the pod %s: %w", app.Pod, err)
	}
	return nil
}
