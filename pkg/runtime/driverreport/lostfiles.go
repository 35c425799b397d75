package driverreport

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// This file lets a driver tell the sidecar that its files were deleted or replaced. That is a symptom at once,
// also while no call uses the component. The driver reaches the sidecar through the context with which it is opened.

// LostFiles has the components of a sidecar that have lost their files. The zero value is empty. It is safe for concurrent use.
type LostFiles struct {
	// lost has a symptom for each call of Attach, because the old and the new version of a component share their name.
	lost sync.Map
}

type reporterKey struct{}

// Attach returns the context for opening a component.
func (l *LostFiles) Attach(ctx context.Context, component string, log *slog.Logger) context.Context {
	subject := &symptom.Subject{Kind: symptom.Component, Name: component}
	return context.WithValue(ctx, reporterKey{}, func(err error) {
		if err == nil {
			l.lost.Delete(subject)
			return
		}
		now := time.Now()
		l.lost.Store(subject, symptom.Symptom{Subject: *subject, Error: err.Error(), Count: 1, Since: now, Last: now})
		log.Error("The component has lost its files", "component", component, "error", err)
	})
}

// LostFilesReporter returns the function that records the error of a driver, or with nil that the driver is closed. It does
// nothing unless ctx is from Attach.
func LostFilesReporter(ctx context.Context) func(error) {
	if report, ok := ctx.Value(reporterKey{}).(func(error)); ok {
		return report
	}
	return func(error) {}
}

// Symptoms is a source of symptoms.
func (l *LostFiles) Symptoms(context.Context) (found []symptom.Symptom) {
	for _, s := range l.lost.Range {
		found = append(found, s.(symptom.Symptom))
	}
	return found
}
