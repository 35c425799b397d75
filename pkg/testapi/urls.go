package testapi

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

const (
	// urlsFile has a line for each app and each server that it has invoked by URL. A reset keeps it.
	urlsFile = "urls"
	// maxURLsFile limits urlsFile, in bytes. Further servers are not recorded, and so cause no warning.
	maxURLsFile = 16 << 10
)

// noteURL notes a call if its target is a URL. It leaves out the path and the password.
func (w *World) noteURL(c *Call) {
	u, err := url.Parse(c.To)
	if err != nil || u.Host == "" {
		return
	}
	name, line := filepath.Join(w.dir, urlsFile), "\n"+c.From+" "+u.Scheme+"://"+u.Host+"\n"
	if known, _ := os.ReadFile(name); len(known) > maxURLsFile || strings.Contains(string(known), line) { // it is missing at first
		return
	}
	// The call is made in any case, and is also in the record.
	if file, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		_, _ = file.WriteString(line)
		_ = file.Close()
	}
}

// InvokedURLs returns the servers that apps have invoked by URL, as pairs of an app id and a URL, the oldest first.
func (w *World) InvokedURLs() (all [][2]string) {
	text, _ := os.ReadFile(filepath.Join(w.dir, urlsFile)) // it is missing at first
	for line := range strings.Lines(string(text)) {
		if app, server, ok := strings.Cut(line, " "); ok && strings.HasSuffix(server, "\n") {
			all = append(all, [2]string{app, strings.TrimSpace(server)})
		}
	}
	return all
}
