package mocks

import (
	"context"
	"encoding/gob"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/recording"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// maxProblems limits the requests that an environment names, of those that it could not record or replay.
const maxProblems = 20

// UseTape lets a session of a recording take the place of the answers for a name. Call it after Serve.
func (s *Set) UseTape(name string, tape *recording.Session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mocks[name].tape = tape
}

// requestOf describes a question. It keeps all of it, for the choice of the answer.
func requestOf(name, from string, q testapi.Question) *Request {
	r := newRequest(name, q.Method+q.Tool, q.Header, []byte(q.Body))
	r.From, r.Verb, r.Query, r.Prompt, r.question, r.delivery = from, q.Verb, q.Query, q.Prompt, q, false
	return r
}

// reply records a request, and returns its answer after the delay. The error says what to do if there is none.
func (s *Set) reply(ctx context.Context, r *Request) (*Answer, error) {
	s.mu.Lock()
	tape, delays := s.mocks[r.Mock].tape, s.delays
	s.mu.Unlock()
	if tape == nil {
		reply, err := s.receive(r)
		if err != nil || reply.delay == 0 {
			return reply, err
		}
		select {
		case <-time.After(reply.delay):
		case <-delays.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		return reply, nil
	}
	response, err := tape.Replay(r.Mock, r.question)
	s.mu.Lock()
	s.note(r, err == nil)
	s.mu.Unlock()
	if err != nil {
		s.report(err)
		return nil, err
	}
	return &Answer{Status: response.Status, Headers: response.Headers, data: []byte(response.Body), recorded: &response}, nil
}

// serveRecorder takes a testapi.Exchange.
func (s *Set) serveRecorder(w http.ResponseWriter, r *http.Request, name string) {
	var x testapi.Exchange
	if err := gob.NewDecoder(r.Body).Decode(&x); err != nil { // the sidecar limits its size
		s.report(fmt.Errorf("a call of %s is not recorded: %w", name, err))
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	request := requestOf(name, r.URL.Query().Get("from"), x.Question)
	s.mu.Lock()
	m := s.mocks[name]
	for _, header := range m.secretHeaders { // a replay does not get them either
		delete(request.Headers, header)
	}
	if !x.Question.ListTools {
		s.note(request, true)
	}
	tape := m.tape
	s.mu.Unlock()
	if err := tape.Record(name, x); err != nil {
		s.report(err)
	}
	_ = gob.NewEncoder(w).Encode(testapi.Response{}) // the caller may have left
}

// OmitHeader keeps a header of a recorded HTTPEndpoint out of the received requests. Its name is in lower case.
func (s *Set) OmitHeader(name, header string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mocks[name].secretHeaders = append(s.mocks[name].secretHeaders, header)
}

// report warns of a request that could not be recorded or replayed, because the app may hide its error.
func (s *Set) report(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := err.Error()
	if slices.Contains(s.problems, text) || len(s.problems) > maxProblems {
		return
	}
	if len(s.problems) == maxProblems {
		text = "more requests are missing from the recording"
	}
	s.problems = append(s.problems, text)
	s.warn("%s", printable.Lines(text))
}

// Problems returns the warnings about the requests that could not be recorded or replayed. A reset keeps them.
func (s *Set) Problems() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.problems)
}
