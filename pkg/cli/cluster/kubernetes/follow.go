package kubernetes

import (
	"bufio"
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
	group, ctx := panics.WithContext(ctx)
	defer group.Wait() //nolint:errcheck // none fails
	var ends sync.Map  // time.Time by container id; zero while the log is read
	for first := true; ; first = false {
		pods, err := c.Clientset.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: inject.LabelAppID + "=" + id})
		for i := range pods.Items {
			pod := &pods.Items[i]
			container, running := sidecarID(pod)
			if container == "" {
				continue
			}
			o := LogOptions{Follow: true, Tail: -1}
			if first {
				o.Tail = tail
			}
			if end, followed := ends.Load(container); followed {
				o.Since = end.(time.Time)
				if o.Since.IsZero() || !running || time.Since(o.Since) < reconnectAfter {
					continue
				}
			}
			ends.Store(container, time.Time{})
			group.Go(func() error {
				err := c.SidecarLogs(ctx, App{Namespace: namespace, Pod: pod.Name}, lines.of(pod.Name), o)
				if err != nil && ctx.Err() == nil {
					fmt.Fprintln(lines.of(pod.Name), err)
				}
				end := time.Now()
				if errors.Is(err, syscall.ETIMEDOUT) { // nothing has arrived since the silence began
					end = end.Add(-deadpeer.Limit)
				}
				ends.Store(container, end)
				return nil
			})
		}
		if err != nil && first {
			return fmt.Errorf("list pods: %w", err)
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

// lineWriter is the log of one pod.
type lineWriter struct {
	*prefixer
	pod string
}

func (p *prefixer) of(pod string) io.Writer { return lineWriter{p, pod} }

// ReadFrom implements io.ReaderFrom, which io.Copy uses.
func (w lineWriter) ReadFrom(r io.Reader) (int64, error) {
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
func (w lineWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	end := "\n"
	if len(line) > 0 && line[len(line)-1] == '\n' {
		end = ""
	}
	if _, err := fmt.Fprintf(w.out, "%s: %s%s", w.pod, line, end); err != nil {
		return 0, err
	}
	return len(line), nil
}
