package kubernetes

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// followInterval is the time between two looks for new pods and restarted containers.
	followInterval = time.Second
	// reconnectAfter is how long a container must still run after the end of its log to show
	// that only the connection was lost.
	reconnectAfter = 3 * time.Second
)

// FollowSidecars copies the logs of all sidecars of an app until ctx ends. It includes pods
// that start later and sidecars that restart, and continues after a lost connection. tail
// is the number of past lines of each running sidecar; a negative number prints all. Each
// line starts with the name of its pod.
func (c *Client) FollowSidecars(ctx context.Context, namespace, id string, out io.Writer, tail int) error {
	if _, err := c.FindApp(ctx, namespace, id, ""); err != nil {
		return err
	}
	lines := &prefixer{out: out}
	runsOf := func(pod *corev1.Pod) []containerRun {
		container, running := sidecarID(pod)
		if container == "" {
			return nil
		}
		return []containerRun{{app: App{Namespace: namespace, Pod: pod.Name}, id: container, isRunning: running}}
	}
	selector := metav1.ListOptions{LabelSelector: inject.LabelAppID + "=" + id}
	return c.follow(ctx, namespace, selector, tail, runsOf, func(ctx context.Context, run containerRun, o LogOptions) error {
		err := c.SidecarLogs(ctx, run.app, lines.of(run.app.Pod), o)
		if err != nil && ctx.Err() == nil {
			fmt.Fprintln(lines.of(run.app.Pod), err)
		}
		return err
	})
}

// containerRun is one start of a container, which has a log and an id of its own.
type containerRun struct {
	app           App
	container, id string
	// isPrevious means that the kubelet has the log as that of the previous run.
	isRunning, isPrevious bool
}

// follow calls read in a goroutine for each run of the selected pods, until ctx ends, and again if the log of a running
// container was cut off. tail applies to the runs that exist at first.
func (c *Client) follow(ctx context.Context, namespace string, selector metav1.ListOptions, tail int,
	runsOf func(*corev1.Pod) []containerRun, read func(context.Context, containerRun, LogOptions) error,
) error {
	group, ctx := panics.WithContext(ctx)
	defer group.Wait() //nolint:errcheck // none fails
	var ends sync.Map  // time.Time by container id; zero while the log is read
	for first := true; ; first = false {
		pods, err := c.Clientset.CoreV1().Pods(namespace).List(ctx, selector)
		if err != nil && first {
			return fmt.Errorf("list pods: %w", err)
		}
		var runs []containerRun
		for i := range pods.Items {
			runs = append(runs, runsOf(&pods.Items[i])...)
		}
		for _, run := range runs {
			o := LogOptions{Follow: true, Tail: -1}
			if first {
				o.Tail = tail
			}
			if end, followed := ends.Load(run.id); followed {
				o.Since = end.(time.Time)
				if o.Since.IsZero() || !run.isRunning || time.Since(o.Since) < reconnectAfter {
					continue
				}
			}
			ends.Store(run.id, time.Time{})
			group.Go(func() error {
				err := read(ctx, run, o)
				end := time.Now()
				if errors.Is(err, syscall.ETIMEDOUT) { // nothing has arrived since the silence began
					end = end.Add(-deadpeer.Limit)
				}
				ends.Store(run.id, end)
				return nil
			})
		}
		if !backoff.Sleep(ctx, followInterval) {
			return nil
		}
	}
}

// sidecarID returns the id of the sidecar's current container, which changes with every
// restart, and whether the container runs. It returns "" while it has not started.
func sidecarID(pod *corev1.Pod) (id string, running bool) {
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for i := range statuses {
			if statuses[i].Name == sidecarName && statuses[i].State.Waiting == nil {
				return statuses[i].ContainerID, statuses[i].State.Running != nil
			}
		}
	}
	return "", false
}

// prefixer writes whole lines of several logs to one writer.
type prefixer struct {
	mu  sync.Mutex
	out io.Writer
}

// of returns the writer for the log of one pod.
func (p *prefixer) of(pod string) io.Writer {
	return lineFunc(func(line []byte) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		_, err := fmt.Fprintf(p.out, "%s: %s\n", pod, bytes.TrimSuffix(line, []byte("\n")))
		return err
	})
}

// lineFunc is a writer that takes a log line by line.
type lineFunc func(line []byte) error

// ReadFrom implements io.ReaderFrom, which io.Copy uses.
func (w lineFunc) ReadFrom(r io.Reader) (int64, error) {
	var n int64
	lines := bufio.NewReaderSize(r, 64<<10) // longer lines are split
	for {
		line, err := lines.ReadSlice('\n')
		n += int64(len(line))
		if len(line) > 0 {
			if _, err := w.Write(line); err != nil {
				return n, err
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return n, nil
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return n, err
		}
	}
}

// Write implements io.Writer for a single line.
func (w lineFunc) Write(line []byte) (int, error) {
	if err := w(line); err != nil {
		return 0, err
	}
	return len(line), nil
}
