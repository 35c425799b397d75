package dashboard

import (
	"context"
	"errors"
	"net/url"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
)

func TestMessagesAreMasked(t *testing.T) {
	const message, masked = "open postgres://shop:swordfish@db", "open postgres://shop:***@db"
	failed := errors.New(message)
	s := newTestServer(t, Options{})
	s.source.Examine = func(context.Context) []finding.Finding {
		return []finding.Finding{{Level: finding.Error, Found: message, Why: message, Fix: message}, {Level: finding.Info, Found: message}}
	}
	for path, err := range map[string]error{"failed": failed, "incomplete": partly(failed), "notice": &notice{Title: "Empty", Text: message}} {
		load := func(context.Context, *request) (any, error) { return &attention.Findings{}, err }
		s.view(view{path: path, template: "overview", parts: []part{{name: "overview-doctor", load: load}}})
	}
	s.view(view{path: "panic", template: "overview", parts: []part{{name: "overview-doctor", load: func(context.Context, *request) (any, error) { panic(message) }}}})
	s.action("fail", func(*request) (plan, error) { return plan{}, failed })
	for path, form := range map[string]url.Values{"": nil, "failed": nil, "incomplete": nil, "notice": nil, "panic": nil, "fail": {}} {
		page := call(s, "/"+path+"?_wait=1", form).Body.String()
		assert.Contains(t, page, masked, path)
		assert.NotContains(t, page, "swordfish", path)
	}

	for search, want := range map[string][]logLine{
		"open":  {{Origin: "sidecar", Match: "open", After: masked[len("open"):]}},
		"sword": nil,
	} {
		f := &logsearch.Filter{Search: regexp.MustCompile(search)}
		f.Add(logged("", time.Time{}, "== DAPR == "+message))
		assert.ElementsMatch(t, want, take(f).Lines, search)
	}
}
