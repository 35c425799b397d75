package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// maxForm is the limit for a posted form, in bytes. Its encoding can triple the size of a value.
	maxForm = 8 << 20
	// actionTimeout is the time limit of an action.
	actionTimeout = 5 * time.Minute
)

// plan is an action that has not run.
type plan struct {
	// Title says what the action does, such as "Stop shop".
	Title string
	// Warning makes the action ask first. It says what will be lost.
	Warning string
	// Command does the same in a shell.
	Command string
	run     func(context.Context) (outcome, error)
}

// outcome is the result of an action.
type outcome struct {
	Message string
	// Output is shown as a value, if there is one.
	Output []byte
	// Next is the link that the page goes to afterwards. With "", it stays and loads its parts again.
	Next string
}

// dialog is what the templates "dialog" and "toast" get.
type dialog struct {
	plan
	outcome
	Err error
	// Ask is the URL to which a confirmation posts, and Form the form that it repeats.
	Ask, Form string
	// Back is the view that has posted.
	Back string
}

// action adds an action. Its path is one segment, such as "app-stop". prepare checks the input and changes
// nothing. Give names and keys in the query of the form's URL: a field cannot hold every character.
func (s *Server) action(path string, prepare func(*request) (plan, error)) {
	s.mux.HandleFunc("POST /"+path, func(w http.ResponseWriter, r *http.Request) {
		req := s.newRequest(r)
		r.Body = http.MaxBytesReader(w, r.Body, maxForm)
		d, status := s.act(r, req, prepare)
		d.Back = "./"
		if from, err := url.Parse(r.Referer()); err == nil && from.Host == r.Host && !strings.HasSuffix(from.Path, "/"+path) {
			d.Back = from.String()
		}
		d.Title = cmp.Or(d.Title, "Nothing was changed")
		content := s.render("dialog", d)
		if r.Header.Get("Dashboard-Dialog") == "" {
			p := s.newPage(r, req, view{title: d.Title, under: path, parts: frameParts()})
			p.Content = s.render("dialog-page", content)
			content = s.render("frame", p)
		} else if d.Err == nil && d.Ask == "" {
			content = s.render("toast", d)
		}
		writeHTML(w, status, content)
	})
}

func (s *Server) act(r *http.Request, req *request, prepare func(*request) (plan, error)) (d dialog, status int) {
	if req.ReadOnly {
		advice := "start it without --read-only"
		if !req.Source.OnMachine() {
			advice = "start it with --allow-changes"
		}
		return dialog{Err: errors.New("this dashboard is read-only: " + advice)}, http.StatusForbidden
	}
	target := req.With()
	form, confirmed, err := readForm(r)
	if err != nil {
		return dialog{Err: err}, http.StatusBadRequest
	}
	for name := range form {
		req.values.Set(name, strings.ReplaceAll(form.Get(name), "\r\n", "\n")) // browsers send line ends as CR LF
	}
	if d.plan, d.Err = prepare(req); d.Err != nil {
		return d, http.StatusBadRequest
	}
	if d.Warning != "" && !confirmed {
		d.Ask, d.Form = target, form.Encode()
		return d, http.StatusOK
	}
	// A closed tab must not leave an action half done.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), actionTimeout)
	defer cancel()
	if d.outcome, d.Err = d.run(ctx); d.Err != nil {
		return d, http.StatusUnprocessableEntity
	}
	return d, http.StatusOK
}

// readForm returns the posted form. A confirmation has it in its one field.
func readForm(r *http.Request) (form url.Values, confirmed bool, err error) {
	if err := r.ParseForm(); errors.As(err, new(*http.MaxBytesError)) {
		return nil, false, fmt.Errorf("the form is larger than %d MiB: use the command with a file", maxForm>>20)
	} else if err != nil {
		return nil, false, fmt.Errorf("read the form: %w", err)
	}
	if !r.PostForm.Has("_confirmed") {
		return r.PostForm, false, nil
	}
	form, err = url.ParseQuery(r.PostForm.Get("_confirmed"))
	return form, true, err
}
