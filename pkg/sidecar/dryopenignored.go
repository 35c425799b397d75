package sidecar

import (
	"context"
	"log/slog"
	"regexp"
	"slices"
	"sync"
)

// saysIgnored matches the words with which drivers warn of a setting that they do not follow. Their other warnings may
// be caused by the dry run, and the logger of components-contrib has no way to mark a message.
var saysIgnored = regexp.MustCompile(`\b(has|have) no effect\b|\bis ignored\b`)

// ignoredSettings keeps the first such warning of a driver. It is safe for concurrent use.
type ignoredSettings struct {
	mu    sync.Mutex
	first string
}

func (s *ignoredSettings) logger() *slog.Logger { return slog.New(ignoredHandler{settings: s}) }

// take returns the warning since the last call, or "".
func (s *ignoredSettings) take() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.first
	s.first = ""
	return first
}

// ignoredHandler leaves out the warnings of building blocks, which package resourcecheck has too.
type ignoredHandler struct {
	settings *ignoredSettings
	ofDriver bool
}

func (h ignoredHandler) Enabled(_ context.Context, level slog.Level) bool {
	return h.ofDriver && level == slog.LevelWarn
}

func (h ignoredHandler) Handle(_ context.Context, r slog.Record) error {
	h.settings.mu.Lock()
	defer h.settings.mu.Unlock()
	if h.settings.first == "" && saysIgnored.MatchString(r.Message) {
		h.settings.first = r.Message
	}
	return nil
}

func (h ignoredHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.ofDriver = h.ofDriver || slices.ContainsFunc(attrs, slog.String("scope", "dapr.contrib").Equal)
	return h
}

func (h ignoredHandler) WithGroup(string) slog.Handler { return h }
