//go:build kubernetes

package kubernetes

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/eventually"
)

// dashboard shows the app counters, with what the steps before have left, and refuses to call it.
func dashboard(t *testing.T, c cluster) {
	ctx, stop := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, c.cli, "dashboard", "-k", "--port", "0")
	cmd.Dir, cmd.Env, cmd.Stderr = c.home, c.env, t.Output()
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	defer func() {
		stop()
		_ = cmd.Wait() // it was killed
	}()
	var address []string
	for lines := bufio.NewScanner(out); address == nil && lines.Scan(); {
		address = regexp.MustCompile(`(http://\S+/)\?token=\w+`).FindStringSubmatch(lines.Text())
	}
	require.NotNil(t, address, "the command prints its address")

	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{}}
	shows := func(link string, texts ...string) {
		t.Helper()
		eventually.NoError(t, 2*time.Minute, func() error {
			res, err := browser.Get(link)
			if err != nil {
				return err
			}
			defer res.Body.Close()
			page, err := io.ReadAll(res.Body)
			for _, text := range texts {
				if !strings.Contains(string(page), text) {
					return fmt.Errorf("%s lacks %q:\n%s", link, text, page)
				}
			}
			return err
		})
	}
	shows(address[0]+"&_wait=1", "Read-only", `href="app?id=counters"`)
	shows(address[1]+"app?id=counters&_wait=1", "Healthy", "counters-", "state.", "per second")
	shows(address[1]+"state?app=counters&prefix=note-&_wait=1", ">note-1<", "first note")
	shows(address[1]+"events?_wait=1", ">orders<", "in failed")
	shows(address[1]+"actors?_wait=1", ">counter<", ">clock<")
	shows(address[1]+"jobs?filter=actor/counter&_wait=1", ">tick<", "counter / clock")
	shows(address[1]+"workflows?app=counters&_wait=1", ">order-0-", " total<")
	shows(address[1]+"ns/kube-system/?_wait=1", "No pod in the namespace kube-system has a sidecar")

	res, err := browser.PostForm(address[1]+"app-invoke?id=counters", url.Values{"method": {"healthz"}})
	require.NoError(t, err)
	res.Body.Close()
	require.Equal(t, http.StatusForbidden, res.StatusCode)
}
