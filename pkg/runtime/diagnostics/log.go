package diagnostics

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// Watch returns a logger that writes to log without the served secrets, and records its errors. So a driver or a block
// that keeps failing has a symptom even if it knows no Recorder.
func (r *Recorder) Watch(log *slog.Logger) *slog.Logger {
	return slog.New(watcher{Handler: log.Handler(), recorder: r})
}

type watcher struct {
	slog.Handler
	recorder *Recorder
	// attrs are the attributes that the logger adds to every record.
	attrs []slog.Attr
}

// WithAttrs implements slog.Handler.
func (w watcher) WithAttrs(attrs []slog.Attr) slog.Handler {
	return watcher{w.Handler.WithAttrs(attrs), w.recorder, append(w.attrs[:len(w.attrs):len(w.attrs)], attrs...)}
}

// WithGroup implements slog.Handler.
func (w watcher) WithGroup(name string) slog.Handler {
	return watcher{w.Handler.WithGroup(name), w.recorder, w.attrs}
}

// Handle implements slog.Handler.
func (w watcher) Handle(ctx context.Context, record slog.Record) error {
	if w.recorder.Hides() && mayQuoteError(record) {
		record = w.recorder.hideIn(record)
	}
	if record.Level >= slog.LevelWarn {
		w.recorder.Expect()
	}
	if what, ok := ctx.Value(outageKey{}).(string); ok {
		defer w.recorder.Notify(symptom.Notice{Kind: symptom.NoticeOutage, Name: what})
	}
	if record.Level < slog.LevelError {
		return w.Handler.Handle(ctx, record)
	}
	// What follows the first colon is the cause, which can differ each time.
	name, _, _ := strings.Cut(record.Message, ": ")
	s, text := symptom.Subject{Kind: symptom.Logged, Name: name}, record.Message
	read := func(a slog.Attr) bool {
		switch a.Key {
		case "component":
			s.Name += " (" + a.Value.String() + ")"
		case "topic":
			s.Topic = a.Value.String()
		case "error":
			text = a.Value.String()
		}
		return true
	}
	for _, a := range w.attrs {
		read(a)
	}
	record.Attrs(read)
	w.recorder.Record(s, "", errors.New(text))
	return w.Handler.Handle(ctx, record)
}

// mayQuoteError is false for the lines that healthy requests cause, which have the level info and no error.
func mayQuoteError(record slog.Record) bool {
	found := record.Level != slog.LevelInfo
	record.Attrs(func(a slog.Attr) bool {
		found = found || a.Key == "error" || a.Key == "reason"
		return !found
	})
	return found
}

// hideIn returns a copy of a record without the served secrets in its message and its attributes.
func (r *Recorder) hideIn(record slog.Record) slog.Record {
	record.Attrs(func(a slog.Attr) bool {
		if a.Key == "topic" {
			r.AddPublicName(a.Value.String())
		}
		return true
	})
	clean := slog.NewRecord(record.Time, record.Level, r.Hide(record.Message), record.PC)
	record.Attrs(func(a slog.Attr) bool {
		text := a.Value.Resolve().String()
		if hidden := r.Hide(text); hidden != text {
			a.Value = slog.StringValue(hidden)
		}
		clean.AddAttrs(a)
		return true
	})
	return clean
}
