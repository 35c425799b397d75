// Package mocks has the servers that take the place of apps, HTTPEndpoints, bindings, models and MCP servers in one
// environment of "dapr test": their answers, and what they have received.
package mocks

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/recording"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

const (
	// maxAnswers limits the answers of one mock that are not used up, and its tools.
	maxAnswers = 1000
	maxDelay   = 10 * time.Minute
	// A Set keeps its last maxRequests requests, with at most maxRecordBytes.
	maxRequests    = 10_000
	maxRecordBytes = 16 << 20
)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", testops.ErrInvalid, fmt.Sprintf(format, args...))
}

// Kind is what a mock replaces.
type Kind int

// The kinds.
const (
	HTTPApp Kind = iota
	GRPCApp
	Endpoint
	Binding
	Model
	MCPServer
	// Recorder replaces nothing. It gets the real calls of a resource.
	Recorder
)

// Set has the mocks of one environment. It is safe for concurrent use. Close it.
type Set struct {
	// Token must be in the header testapi.MockTokenHeader of each request.
	Token string

	now  func() time.Time
	warn func(format string, args ...any)

	serving sync.WaitGroup
	// toolCalls counts the tool calls of models, for their ids.
	toolCalls atomic.Int64

	mu     sync.Mutex
	mocks  map[string]*mock
	stops  []func()
	record testapi.Record[Request]
	bytes  int
	// initial has the answers that a reset restores.
	initial  []Answer
	problems []string
	// delays ends with the delays of the answers that are waiting, and has ended while they are skipped.
	delays    context.Context //nolint:containedctx // see above
	endDelays context.CancelFunc
}

// mock replaces all that has one name.
type mock struct {
	ports   map[Kind]int
	answers []*Answer // the oldest first
	warned  bool      // about a request without an answer
	// tools has those of an MCP server. A tool stays when its answers are used up.
	tools map[string]tool
	// tape is set if the mock is recorded or replayed. It has no answers then.
	tape          *recording.Session
	secretHeaders []string
}

func (m *mock) is(kind Kind) bool { return m.ports[kind] != 0 }

// New returns a Set without mocks. now is the clock of the records, and warn prints a line.
func New(now func() time.Time, warn func(format string, args ...any)) *Set {
	s := &Set{Token: rand.Text(), now: now, warn: warn, mocks: make(map[string]*mock)}
	s.delays, s.endDelays = context.WithCancel(context.Background())
	return s
}

// SkipDelays sends the answers that wait for their delay, and all further ones at once, until restore is called. A reset
// waits for running calls.
func (s *Set) SkipDelays() (restore func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endDelays()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.endDelays() // of an overlapping call
		s.delays, s.endDelays = context.WithCancel(context.Background())
	}
}

// find returns a mock. The caller holds mu.
func (s *Set) find(name string) (*mock, error) {
	if m := s.mocks[name]; m != nil {
		return m, nil
	}
	if len(s.mocks) == 0 {
		return nil, invalid(`%.100q is not mocked, and nothing else is: start the run with "dapr test --mock NAME"`, name)
	}
	return nil, invalid(`%.100q is not mocked: add --mock to "dapr test"; the mocks are: %s`, name, strings.Join(slices.Sorted(maps.Keys(s.mocks)), ", "))
}

// Add adds an answer. One without a count replaces that for the same requests. The error wraps testops.ErrInvalid.
func (s *Set) Add(a Answer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.add(a)
}

// Start adds the answers that the mocks have at first, and after each reset. The error wraps testops.ErrInvalid.
func (s *Set) Start(answers []Answer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.initial = answers
	for i, a := range answers {
		if err := s.add(a); err != nil {
			return fmt.Errorf("%s: %w", cmp.Or(a.source, fmt.Sprintf("answer %d", i+1)), err)
		}
	}
	return nil
}

// add is Add for a caller that holds mu.
func (s *Set) add(a Answer) error {
	m, err := s.find(a.Mock)
	if err != nil {
		return err
	}
	if m.tape != nil {
		return invalid(`%[1]s is recorded or replayed, so a test cannot set its answers: add "--mock %[1]s", or inject a fault`, a.Mock)
	}
	onlyDescribes := a.describesTool() && a.Body == nil && a.BodyBase64 == nil && a.Status == 0
	if err := a.complete(m); err != nil {
		return err
	}
	if err := m.addTool(&a); err != nil || onlyDescribes {
		return err
	}
	if m.answers = slices.DeleteFunc(m.answers, a.replaces); len(m.answers) >= maxAnswers {
		return invalid("the mock %s has %d answers, which is the limit: clear them first", a.Mock, maxAnswers)
	}
	m.answers = append(m.answers, &a)
	return nil
}

// Clear removes the answers of a mock, or of all for "". The error wraps testops.ErrInvalid.
func (s *Set) Clear(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.find(name); err != nil && name != "" {
		return err
	}
	for other, m := range s.mocks {
		if name == "" || name == other {
			m.answers = nil
			clear(m.tools)
		}
	}
	return nil
}

// Reset removes all records, and all answers except those of Start. A replay goes on where it is.
func (s *Set) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.mocks {
		m.answers, m.warned = nil, false
		clear(m.tools)
	}
	for _, a := range s.initial {
		_ = s.add(a) // Start has checked it
	}
	s.record, s.bytes = testapi.Record[Request]{}, 0
}

// Request is what a mock has received.
type Request struct {
	// Time is when the mock got the request, on the environment's clock.
	Time time.Time `json:"time"`
	Mock string    `json:"mock"`
	// From is the calling app. It is empty for an event or a job.
	From string `json:"from,omitempty"`
	// Verb, Method, Query and Headers describe a call of an app or an endpoint. The names of headers are in lower case.
	Verb    string            `json:"verb,omitempty"`
	Method  string            `json:"method,omitempty"`
	Query   string            `json:"query,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	// Operation and Metadata describe a call of a binding.
	Operation string            `json:"operation,omitempty"`
	Metadata  map[string]string `json:"metadata,omitempty"`
	Content
	// Prompt is the request for a model. It is empty for other mocks.
	testapi.Prompt
	// Unanswered says that the request has failed, because no answer matched.
	Unanswered bool `json:"unanswered,omitempty"`

	// delivery is set for an event or a job. It succeeds unless an answer names its method.
	delivery bool
	// question has all of the request, until that is answered.
	question testapi.Question
}

// text returns what Answer.Contains is searched in.
func (r *Request) text() string {
	if len(r.Messages) > 0 {
		return r.Messages[len(r.Messages)-1].Content
	}
	return cmp.Or(r.question.Body, r.Body)
}

// Content is a body as a test reads it.
type Content struct {
	// Body is the text, and BodyBase64 is set in its place for other bytes.
	Body       string `json:"body,omitempty"`
	BodyBase64 []byte `json:"bodyBase64,omitempty"`
	// Truncated says that the end is left out.
	Truncated bool `json:"truncated,omitempty"`
}

func contentOf(data []byte) (c Content) {
	c.Body, c.BodyBase64, c.Truncated = testapi.Excerpt(data, testapi.MaxContent)
	return c
}

func (r *Request) size() int {
	n := len(r.Method) + len(r.Query) + len(r.Operation) + len(r.Body) + len(r.BodyBase64) + len(r.ResponseFormat)
	for _, m := range r.Messages {
		n += len(m.Role) + len(m.Content)
		for _, c := range m.ToolCalls {
			n += len(c.Name) + len(c.Arguments)
		}
	}
	for _, t := range r.Tools {
		n += len(t.Name) + len(t.Description) + len(t.Parameters)
	}
	for _, all := range []map[string]string{r.Headers, r.Metadata} {
		for name, value := range all {
			n += len(name) + len(value)
		}
	}
	return n
}

// Received returns what a mock, or all for "", has received since the last reset, the oldest first. The error wraps
// testops.ErrInvalid.
func (s *Set) Received(name string) (testapi.Record[Request], error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	record := testapi.Record[Request]{Items: []Request{}, Dropped: s.record.Dropped}
	if _, err := s.find(name); err != nil && name != "" {
		return record, err
	}
	for _, r := range s.record.Items {
		if name == "" || name == r.Mock {
			record.Items = append(record.Items, r)
		}
	}
	return record, nil
}

// note adds a request to the record. The caller holds mu.
func (s *Set) note(r *Request, answered bool) {
	kept := *r
	kept.Time, kept.Unanswered, kept.question = s.now(), !answered, testapi.Question{}
	s.record.Items = append(s.record.Items, kept)
	for s.bytes += r.size(); len(s.record.Items) > maxRequests || s.bytes > maxRecordBytes; s.record.Dropped++ {
		s.bytes -= s.record.Items[0].size()
		clear(s.record.Items[:1])
		s.record.Items = s.record.Items[1:]
	}
}

// receive records a request, and returns the answer that a test has set, or an error that says how to set one.
func (s *Set) receive(r *Request) (*Answer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.mocks[r.Mock]
	reply := m.take(r)
	if s.note(r, reply != nil); reply != nil {
		return reply, nil
	}
	field, value := "method", r.Method
	if r.Operation != "" {
		field, value = "operation", r.Operation
	}
	what, flag := fmt.Sprintf("%s %.200q", field, value), fmt.Sprintf(" --%s %.200q", field, value)
	if len(r.Messages) > 0 {
		what, flag = fmt.Sprintf("message %.200q", r.text()), ""
	}
	err := fmt.Errorf("the mock %[1]s has no answer for the %[2]s: set one with POST /mocks of the test API, or with: dapr test mock %[1]s%[3]s --body TEXT",
		r.Mock, what, flag)
	if !m.is(HTTPApp) && !m.is(GRPCApp) {
		err = fmt.Errorf(`%w. To call the real one, add --real %s to "dapr test"`, err, r.Mock)
	}
	if !m.warned { // the caller may hide its error
		m.warned = true
		s.warn("%v", err)
	}
	return nil, err
}
