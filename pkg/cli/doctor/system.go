package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const mebibyte = 1 << 20

// checkDisk checks the free disk space.
func checkDisk(_ context.Context, m *Machine) ([]Finding, error) {
	const (
		needed  = 200 * mebibyte // an upgrade needs the old and the new programs
		comfort = 1024 * mebibyte
	)
	// The runtime may not be installed yet.
	where := m.Layout.Root
	if _, err := os.Stat(where); err != nil {
		where = nearestDir(where)
	}
	free, err := m.DiskFree(where)
	if err != nil {
		return nil, fmt.Errorf("free space at %s: %w", where, err)
	}
	text := fmt.Sprintf("%s free at %s", size(free), where)
	switch {
	case free < needed:
		return []Finding{problem("only %s", text).
			WithEffect("an upgrade needs " + size(needed) + ", and apps cannot save their state").WithFix("make room, or choose another disk with --runtime-path")}, nil
	case free < comfort:
		return []Finding{warn("only %s", text).WithFix("make room, or choose another disk with --runtime-path")}, nil
	}
	return []Finding{okay("%s", text)}, nil
}

func size(bytes uint64) string { return quantity.Format(int64(bytes)) }

// checkClock checks that the clock is not behind the time of the installation.
func checkClock(_ context.Context, m *Machine) ([]Finding, error) {
	now := m.Now()
	const tolerance = 5 * time.Minute
	for _, file := range []string{m.Layout.Inventory(), m.Layout.Daprd()} {
		if info, err := os.Stat(file); err == nil && info.ModTime().Sub(now) > tolerance {
			return []Finding{problem("the clock says %s, but %s was written at %s", now.Format(time.DateTime), file, info.ModTime().Format(time.DateTime)).
				WithEffect("certificates and expiry times depend on the clock").WithFix("set the clock, such as with \"timedatectl set-ntp true\"")}, nil
		}
	}
	if earliest := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC); now.Before(earliest) {
		return []Finding{problem("the clock says %s, which is in the past", now.Format(time.DateTime)).
			WithEffect("certificates and expiry times depend on the clock").WithFix("set the clock, such as with \"timedatectl set-ntp true\"")}, nil
	}
	return []Finding{okay("the clock says %s", now.UTC().Format(time.RFC3339))}, nil
}

// checkLoopback checks that programs on this machine can connect to each other.
func checkLoopback(ctx context.Context, m *Machine) ([]Finding, error) {
	if err := m.echo(ctx); err != nil {
		return []Finding{problem("no connection over 127.0.0.1: %v", err).
			WithEffect("apps and sidecars use it to reach each other").WithFix("enable the interface, such as with \"ip link set lo up\", and allow it in the firewall")}, nil
	}
	addresses, err := m.Resolve(ctx, "localhost")
	if !slices.Contains(addresses, "127.0.0.1") {
		return []Finding{because(err, warn("the name localhost resolves to %s, not 127.0.0.1", nothingOr(addresses))).
			WithEffect("apps that call their sidecar at localhost do not reach it").WithFix("add the line \"127.0.0.1 localhost\" to the hosts file")}, nil
	}
	return []Finding{okay("127.0.0.1 is reachable, and localhost resolves to it")}, nil
}

func nothingOr(addresses []string) string {
	if len(addresses) == 0 {
		return "nothing"
	}
	return few(addresses)
}

// echo sends data over the loopback interface.
func (m *Machine) echo(ctx context.Context) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	const word = "dapr"
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return // the caller reports the error
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, word) // the caller notices missing data
	}()
	conn, err := m.Dial(ctx, "tcp", l.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(dialTimeout)); err != nil {
		return err
	}
	got, err := io.ReadAll(conn)
	if err == nil && string(got) != word {
		err = fmt.Errorf("sent %q, but received %q", word, got)
	}
	return err
}

// checkProxy checks that calls to a sidecar do not go through an HTTP proxy.
func checkProxy(_ context.Context, m *Machine) ([]Finding, error) {
	var proxies []string
	for _, name := range []string{"HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"} {
		if m.Getenv(name) != "" {
			proxies = append(proxies, name)
		}
	}
	if len(proxies) == 0 {
		return []Finding{okay("no proxy is set for plain HTTP")}, nil
	}
	exceptions := m.Getenv("NO_PROXY") + "," + m.Getenv("no_proxy")
	var caught []string
	for _, host := range []string{"localhost", "127.0.0.1"} {
		if !exempt(host, exceptions) {
			caught = append(caught, host)
		}
	}
	if len(caught) == 0 {
		return []Finding{okay("%s is set, and NO_PROXY excludes localhost", few(proxies))}, nil
	}
	return []Finding{warn("%s is set, and NO_PROXY does not exclude %s", few(proxies), few(caught)).
		WithEffect("many HTTP clients then send calls to the sidecar through the proxy").
		WithFix("export NO_PROXY=localhost,127.0.0.1,::1")}, nil
}

// exempt reports whether the value of NO_PROXY excludes a host.
func exempt(host, list string) bool {
	for entry := range strings.SplitSeq(list, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "*" || strings.EqualFold(strings.TrimPrefix(entry, "."), host) {
			return true
		}
		if _, network, err := net.ParseCIDR(entry); err == nil && network.Contains(net.ParseIP(host)) {
			return true
		}
	}
	return false
}

// checkLogs checks the size and age of the logs. "dapr run" limits their size and
// number, but not their age.
func checkLogs(_ context.Context, m *Machine) ([]Finding, error) {
	const (
		month = 30 * 24 * time.Hour
		much  = 512 * mebibyte
	)
	entries, err := os.ReadDir(m.Layout.Logs())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var total uint64
	var files, old int
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || !info.Mode().IsRegular() {
			continue // removed since, or not a log
		}
		total += uint64(info.Size())
		if filepath.Ext(e.Name()) == ".times-v1" {
			continue // it belongs to a log
		}
		files++
		if m.Now().Sub(info.ModTime()) > month {
			old++
		}
	}
	text := fmt.Sprintf("%s in %s, %s", quantity.Count(files, "log"), m.Layout.Logs(), size(total))
	if old == 0 && total < much {
		return []Finding{okay("%s", text)}, nil
	}
	level := Info
	if total >= much {
		level = Warning
	}
	return []Finding{newFinding(level, "%s; %d of them older than a month", []any{text, old}).
		WithEffect("\"dapr run\" removes logs only to keep the last 100 runs and 200 MiB, besides those of running apps").
		WithFix("find %s -name '*.log*' -mtime +30 -delete", m.Layout.Logs())}, nil
}
