package secrettext

import (
	"context"
	"log/slog"
)

// Log returns a logger that writes to l without the secrets. The fields that l has already stay as they are.
func (h *Hider) Log(l *slog.Logger) *slog.Logger { return slog.New(handler{l.Handler(), h}) }

type handler struct {
	slog.Handler
	hider *Hider
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, h.hider.Text(r.Message), r.PC)
	for a := range r.Attrs {
		clean.AddAttrs(h.hide(a))
	}
	return h.Handler.Handle(ctx, clean)
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	clean := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		clean[i] = h.hide(a)
	}
	return handler{h.Handler.WithAttrs(clean), h.hider}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.hider}
}

func (h handler) hide(a slog.Attr) slog.Attr {
	text := a.Value.Resolve().String()
	if clean := h.hider.Text(text); clean != text {
		return slog.String(a.Key, clean)
	}
	return a
}
